// Kafka's Java client as a load. It reads one command a line, and answers each with a line. Every
// command begins with the properties file of a cluster, so that one warm JVM drives all of them.
//
//   create TOPIC PARTITIONS [CODEC]      the address of the leader of partition 0
//   fill TOPIC RECORDS                   appends full batches
//   singles TOPIC,TOPIC RECORDS BYTES    appends to the topics in turn, each record in a batch of its own
//   events TOPIC,TOPIC RECORDS           the same with random partitions, and new values of about 200 bytes:
//                                        JSON if the topic's name begins with "json", else random bytes
//   pass TOPIC                           appends one record; the ms until a consumer has it
//   delays TOPIC MS A_SECOND             appends at this rate; the ms until each acknowledgement
//   close TOPIC                          closes the topic's clients
//   delete TOPIC                         also closes them
//   fsync                                makes Apache Kafka fsync each append
//   first TOPIC                          creates a topic on one node that is starting, and appends a record
//
// These run for MS milliseconds. They answer with a count, its rate a second, and in ms the median,
// the 99th percentile and the longest time.
//
//   produce TOPIC MS IN_FLIGHT CODEC BYTES   records in a closed loop
//   transact TOPIC MS PRODUCERS              transactions of 10 records
//   consume TOPIC MS                         reads the topic again and again
//   follow TOPIC MS MB_A_SECOND              appends to partition 0; times are from producer to consumer
//   catch-up TOPIC MS OTHER MB_A_SECOND      consumes; times are those of appends to the other topic
//
// A command that fails is answered with "failed" and the reason.
import java.io.FileReader;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.time.Instant;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.locks.LockSupport;
import java.util.function.*;
import org.HdrHistogram.ConcurrentHistogram;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;

public class Load {
  static final int RECORD_BYTES = 256;
  static final Map<Integer, byte[][]> values = Map.of(256, valuesOf(256), 1024, valuesOf(1024));
  static final Map<String, Object> UNBATCHED = Map.of("linger.ms", 0, "batch.size", 0, "acks", "1", "enable.idempotence", false, "max.in.flight.requests.per.connection", 40);
  static final Executor threads = Executors.newCachedThreadPool();

  final Properties base = new Properties();
  /** By topic and settings. They are kept, because connecting takes longer than a round. */
  final Map<String, Producer<byte[], byte[]>> producers = new HashMap<>();
  final Map<String, Reader> readers = new HashMap<>();
  final ConcurrentHistogram micros = new ConcurrentHistogram(600_000_000L, 3);
  volatile Exception failure;
  final Random random = new Random(1);
  /** The time of the last event, and how many there were. Events are 200 ms apart on average. */
  long eventMs = System.currentTimeMillis() - Duration.ofDays(5).toMillis(), eventCount;

  public static void main(String[] args) throws Exception {
    var loads = new HashMap<String, Load>();
    System.out.println("ready");
    for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
      var in = new Scanner(lines.nextLine());
      var file = in.next();
      if (!loads.containsKey(file)) loads.put(file, new Load(file));
      System.out.println(loads.get(file).answer(in));
    }
    System.exit(0);
  }

  Load(String file) throws Exception {
    base.load(new FileReader(file));
  }

  Object answer(Scanner in) {
    micros.reset();
    failure = null;
    try {
      var answer = switch (in.next()) {
        case "create" -> create(in.next(), in.nextInt(), in.hasNext() ? Map.of("compression.type", in.next()) : Map.of());
        case "fill" -> fill(in.next(), in.nextInt());
        case "singles" -> singles(in.next().split(","), in.nextInt(), in.nextInt());
        case "events" -> events(in.next().split(","), in.nextInt());
        case "pass" -> pass(in.next());
        case "delays" -> delays(in.next(), in.nextInt(), in.nextInt());
        case "close" -> closeTopic(in.next());
        case "delete" -> delete(in.next());
        case "fsync" -> fsync();
        case "first" -> first(in.next());
        case "produce" -> produce(in.next(), in.nextInt(), in.nextInt(), in.next(), in.nextInt());
        case "transact" -> transact(in.next(), in.nextInt(), in.nextInt());
        case "consume" -> consume(in.next(), in.nextInt());
        case "follow" -> follow(in.next(), in.nextInt(), in.nextInt());
        case "catch-up" -> catchUp(in.next(), in.nextInt(), in.next(), in.nextInt());
        default -> throw new IllegalArgumentException("unknown command");
      };
      if (failure != null) throw failure;
      return answer;
    } catch (Exception error) {
      // A client that has failed would fail all later rounds, too.
      close(key -> true);
      return "failed " + error.toString().replace('\n', ' ');
    }
  }

  /** Half of each value is random, so that compression saves about half. */
  static byte[][] valuesOf(int bytes) {
    var random = new Random(1);
    var all = new byte[4096][];
    for (int n = 0; n < all.length; n++) {
      var half = new byte[bytes / 2];
      random.nextBytes(half);
      all[n] = Arrays.copyOf(half, bytes);
    }
    return all;
  }

  static ProducerRecord<byte[], byte[]> record(String topic, int n, int bytes) {
    return new ProducerRecord<>(topic, ("k" + n).getBytes(), values.get(bytes)[n % 4096]);
  }

  Producer<byte[], byte[]> newProducer(Map<String, Object> more) {
    var all = (Properties) base.clone();
    all.putAll(more);
    return new KafkaProducer<>(all, new ByteArraySerializer(), new ByteArraySerializer());
  }

  Producer<byte[], byte[]> producer(String topic, Map<String, Object> more) {
    return producers.computeIfAbsent(topic + " " + new TreeMap<>(more), key -> {
      var producer = newProducer(more);
      producer.partitionsFor(topic);
      if (more.containsKey("transactional.id")) producer.initTransactions();
      return producer;
    });
  }

  /** The client reserves a whole batch for each partition, so only a single one gets large batches. */
  static int batchBytes(String topic) {
    return topic.endsWith("-1") ? 262_144 : 16_384;
  }

  /** A consumer of all partitions of a topic, which begins at their ends. */
  class Reader {
    final KafkaConsumer<byte[], byte[]> consumer;
    final List<TopicPartition> partitions;
    final long total;

    Reader(String topic, int waitMs) {
      var all = (Properties) base.clone();
      all.put("fetch.max.wait.ms", waitMs);
      consumer = new KafkaConsumer<>(all, new ByteArrayDeserializer(), new ByteArrayDeserializer());
      partitions = consumer.partitionsFor(topic).stream().map(each -> new TopicPartition(topic, each.partition())).toList();
      consumer.assign(partitions);
      var ends = consumer.endOffsets(partitions);
      ends.forEach(consumer::seek);
      total = ends.values().stream().mapToLong(end -> end).sum();
    }
  }

  void close(Predicate<String> isWanted) {
    for (var key : List.copyOf(producers.keySet())) if (isWanted.test(key)) producers.remove(key).close(Duration.ZERO);
    for (var key : List.copyOf(readers.keySet())) if (isWanted.test(key)) readers.remove(key).consumer.close(CloseOptions.timeout(Duration.ZERO));
  }

  void timed(long since, Exception error) {
    if (error != null) failure = error;
    micros.recordValue(Math.max(0, System.nanoTime() - since) / 1000);
  }

  String result(long count, long began) {
    double rate = count * 1e9 / (System.nanoTime() - began);
    return count + " " + rate + " " + micros.getValueAtPercentile(50) / 1e3 + " "
        + micros.getValueAtPercentile(99) / 1e3 + " " + micros.getMaxValue() / 1e3;
  }

  String create(String topic, int partitions, Map<String, String> configs) throws Exception {
    short replicas = (short) base.getProperty("bootstrap.servers").split(",").length;
    try (var admin = Admin.create(base); var producer = newProducer(Map.of())) {
      admin.createTopics(List.of(new NewTopic(topic, partitions, replicas).configs(configs))).all().get();
      for (int n = 0; n < partitions; n++) producer.send(new ProducerRecord<>(topic, n, null, new byte[1]));
      producer.flush();
      var leader = producer.partitionsFor(topic).get(0).leader();
      return leader.host() + ":" + leader.port();
    }
  }

  /** The size of the batches does not depend on the system's speed, so all systems store the same. */
  String fill(String topic, int records) {
    try (var producer = newProducer(Map.of("linger.ms", 10_000, "batch.size", batchBytes(topic)))) {
      for (int n = 0; n < records; n++) producer.send(record(topic, n, RECORD_BYTES), (at, error) -> timed(System.nanoTime(), error));
    }
    return "done";
  }

  /** Only the last record of each topic waits for the replicas, because Kafka would take many minutes otherwise. */
  String singles(String[] topics, int records, int bytes) throws Exception {
    var all = valuesOf(bytes);
    // A small window keeps the topics interleaved.
    var free = new Semaphore(240);
    try (var producer = newProducer(UNBATCHED)) {
      for (int n = topics.length; n < records; n++) {
        free.acquire();
        producer.send(new ProducerRecord<>(topics[n % topics.length], 0, null, all[n % all.length]), (at, error) -> {
          if (error != null) failure = error;
          free.release();
        });
      }
    }
    try (var producer = newProducer(Map.of())) {
      for (var topic : topics) producer.send(new ProducerRecord<>(topic, all[0])).get();
    }
    return "done";
  }

  String events(String[] topics, int records) throws Exception {
    var producer = producer(topics[0], UNBATCHED);
    var free = new Semaphore(240);
    var partitions = Arrays.stream(topics).mapToInt(topic -> producer.partitionsFor(topic).size()).toArray();
    for (int n = 0; n < records; n++, eventCount++) {
      free.acquire();
      eventMs += random.nextInt(400);
      int at = (int) (eventCount % topics.length), partition = random.nextInt(partitions[at]);
      var value = topics[at].startsWith("json") ? jsonEvent() : randomBytes(200);
      producer.send(new ProducerRecord<>(topics[at], partition, eventMs, null, value), (place, error) -> {
        if (error != null) failure = error;
        free.release();
      });
    }
    producer.flush();
    return "done";
  }

  /** About 200 bytes, with a random UUID, two other ids, a time and an amount. */
  byte[] jsonEvent() {
    var type = pick("order.created", "order.paid", "order.shipped", "cart.updated", "page.viewed");
    return ("{\"id\":\"" + UUID.nameUUIDFromBytes(randomBytes(16)) + "\",\"type\":\"" + type + "\",\"at\":\"" + Instant.ofEpochMilli(eventMs)
        + "\",\"userId\":\"u_" + (100_000 + random.nextInt(100_000)) + "\",\"orderId\":" + (10_000_000 + random.nextInt(10_000_000))
        + ",\"cents\":" + (100 + random.nextInt(49_900)) + ",\"currency\":\"" + pick("EUR", "USD", "GBP")
        + "\",\"channel\":\"" + pick("web", "ios", "android") + "\",\"v\":2}").getBytes();
  }

  String pick(String... words) {
    return words[random.nextInt(words.length)];
  }

  byte[] randomBytes(int count) {
    var bytes = new byte[count];
    random.nextBytes(bytes);
    return bytes;
  }

  /** The consumer sends its next fetch before it returns a record, so the broker has one waiting. */
  double pass(String topic) throws Exception {
    var reader = readers.computeIfAbsent(topic + " new", key -> new Reader(topic, 500));
    var producer = producer(topic, Map.of("linger.ms", 0));
    var record = new ProducerRecord<>(topic, randomBytes(4), randomBytes(200));
    long began = System.nanoTime();
    var sent = producer.send(record);
    while (poll(reader, began, 0, value -> {}) == 0) {}
    double ms = (System.nanoTime() - began) / 1e6;
    sent.get();
    return ms;
  }

  String delays(String topic, int ms, int perSecond) throws Exception {
    var all = new ConcurrentLinkedQueue<String>();
    paced(topic, ms, ms * perSecond / 1000, (due, error) -> {
      if (error != null) failure = error;
      all.add(String.valueOf((System.nanoTime() - due) / 1e6));
    }).get();
    return String.join(" ", all);
  }

  String closeTopic(String topic) {
    close(key -> key.startsWith(topic + " "));
    return "done";
  }

  String delete(String topic) throws Exception {
    closeTopic(topic);
    try (var admin = Admin.create(base)) {
      admin.deleteTopics(List.of(topic)).all().get();
    }
    return "done";
  }

  String fsync() throws Exception {
    var change = new AlterConfigOp(new ConfigEntry("log.flush.interval.messages", "1"), AlterConfigOp.OpType.SET);
    try (var admin = Admin.create(base)) {
      admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.BROKER, ""), List.of(change))).all().get();
    }
    return "done";
  }

  String first(String topic) throws Exception {
    try (var admin = Admin.create(base)) {
      admin.createTopics(List.of(new NewTopic(topic, 1, (short) 1))).all().get();
    }
    try (var producer = newProducer(Map.of("linger.ms", 0))) {
      producer.send(record(topic, 0, RECORD_BYTES)).get();
    }
    return "done";
  }

  String produce(String topic, int ms, int inFlight, String codec, int bytes) throws Exception {
    var producer = producer(topic, Map.of("linger.ms", inFlight > 256 ? 5 : 0, "batch.size", batchBytes(topic), "compression.type", codec));
    var free = new Semaphore(inFlight);
    long began = System.nanoTime();
    for (int n = 0; System.nanoTime() - began < ms * 1e6; n++) {
      free.acquire();
      long sent = System.nanoTime();
      producer.send(record(topic, n, bytes), (at, error) -> {
        timed(sent, error);
        free.release();
      });
    }
    producer.flush();
    return result(micros.getTotalCount(), began);
  }

  String transact(String topic, int ms, int count) throws Exception {
    var all = new ArrayList<Producer<byte[], byte[]>>();
    while (all.size() < count) all.add(producer(topic, Map.of("transactional.id", "bench-" + all.size())));
    long began = System.nanoTime();
    var loops = all.stream().map(producer -> CompletableFuture.runAsync(() -> {
      for (int n = 0; System.nanoTime() - began < ms * 1e6; ) {
        long begun = System.nanoTime();
        producer.beginTransaction();
        for (int end = n + 10; n < end; n++) producer.send(record(topic, n, RECORD_BYTES));
        producer.commitTransaction();
        timed(begun, null);
      }
    }, threads));
    CompletableFuture.allOf(loops.toArray(CompletableFuture[]::new)).get();
    return result(micros.getTotalCount(), began);
  }

  /** Ends at the end of the topic, so that no round gets records that an earlier one has fetched. */
  String consume(String topic, int ms) {
    // With a longer wait, each pass would wait for the last fetch of the one before.
    var reader = readers.computeIfAbsent(topic + " all", key -> new Reader(topic, 1));
    long count = 0, began = System.nanoTime();
    do {
      for (var partition : reader.partitions) reader.consumer.seek(partition, 0);
      for (long end = count + reader.total; count < end; ) count += poll(reader, began, ms, value -> {});
    } while (System.nanoTime() - began < ms * 1e6);
    return result(count, began);
  }

  static int poll(Reader reader, long began, int ms, Consumer<byte[]> each) {
    if (System.nanoTime() - began > (ms + 60_000) * 1e6) throw new IllegalStateException("records are missing");
    var records = reader.consumer.poll(Duration.ofMillis(100));
    for (var record : records) each.accept(record.value());
    return records.count();
  }

  /** Each record begins with the time at which it was due, so that a stall counts for all that it delays. */
  CompletableFuture<Void> paced(String topic, int ms, int count, BiConsumer<Long, Exception> acknowledged) {
    var producer = producer(topic, Map.of("linger.ms", 0, "batch.size", batchBytes(topic)));
    return CompletableFuture.runAsync(() -> {
      long began = System.nanoTime();
      for (int n = 0; n < count; n++) {
        long due = began + n * (ms * 1_000_000L) / count;
        while (System.nanoTime() < due) LockSupport.parkNanos(Math.max(200_000, due - System.nanoTime()));
        var value = values.get(RECORD_BYTES)[n % 4096].clone();
        ByteBuffer.wrap(value).putLong(due);
        producer.send(new ProducerRecord<>(topic, 0, null, value), (at, error) -> acknowledged.accept(due, error));
      }
      producer.flush();
    }, threads);
  }

  String follow(String topic, int ms, int megabytes) throws Exception {
    var reader = readers.computeIfAbsent(topic + " new", key -> new Reader(topic, 500));
    int count = megabytes * ms * 1000 / RECORD_BYTES;
    var sent = paced(topic, ms, count, (due, error) -> failure = error == null ? failure : error);
    long began = System.nanoTime();
    while (micros.getTotalCount() < count || count == 0 && System.nanoTime() - began < ms * 1e6)
      poll(reader, began, ms, value -> timed(ByteBuffer.wrap(value).getLong(), null));
    sent.get();
    return result(count, began);
  }

  String catchUp(String topic, int ms, String other, int megabytes) throws Exception {
    var sent = paced(other, ms, megabytes * ms * 1000 / RECORD_BYTES, this::timed);
    var read = consume(topic, ms).split(" ");
    sent.get();
    return read[0] + " " + read[1] + " " + result(0, 0).split(" ", 3)[2];
  }
}
