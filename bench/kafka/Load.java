// Kafka's Java client as a load. It reads one command a line, and answers each with a line. Every
// command begins with the properties file of a cluster, so that one warm JVM drives all of them.
//
//   create TOPIC PARTITIONS      appends a record to each; answers with the leader of partition 0.
//                                Kafka fsyncs each append to a topic whose name begins with "fsync-"
//   fill TOPIC RECORDS           appends full batches
//   singles TOPIC RECORDS        appends each record in a batch of its own
//   close                        closes all clients of the cluster
//
// The loads answer with a count, its rate a second, and in ms the median and the longest time.
//
//   appends TOPIC RECORDS                    one record at a time
//   produce TOPIC MS IN_FLIGHT CODEC         records in a closed loop
//   transact TOPIC MS                        transactions of 10 records
//   consume TOPIC MS                         reads the topic again and again
//   follow TOPIC MS A_SECOND                 appends at this rate; times are from producer to consumer
//   catch-up TOPIC MS OTHER MB_A_SECOND      consumes, and appends to the other topic
//
// A command that fails is answered with "failed" and the reason.
import java.io.FileReader;
import java.nio.ByteBuffer;
import java.time.Duration;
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
import org.apache.kafka.common.serialization.*;

public class Load {
  static final int RECORD_BYTES = 256;
  static final byte[][] values = createValues();
  static final Map<String, Object> UNBATCHED = Map.of("linger.ms", 0, "batch.size", 0, "acks", "1", "enable.idempotence", false, "max.in.flight.requests.per.connection", 40);
  static final Executor threads = Executors.newCachedThreadPool();

  final Properties base = new Properties();
  /** By topic and settings. They are kept, because connecting takes longer than a round. */
  final Map<String, Producer<byte[], byte[]>> producers = new HashMap<>();
  final Map<String, Reader> readers = new HashMap<>();
  final ConcurrentHistogram micros = new ConcurrentHistogram(600_000_000L, 3);
  volatile Exception failure;

  public static void main(String[] args) throws Exception {
    var loads = new HashMap<String, Load>();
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
        case "create" -> create(in.next(), in.nextInt());
        case "fill" -> fill(in.next(), in.nextInt());
        case "singles" -> singles(in.next(), in.nextInt());
        case "close" -> close();
        case "appends" -> produce(in.next(), 600_000, in.nextInt(), 1, "none");
        case "produce" -> produce(in.next(), in.nextInt(), Integer.MAX_VALUE, in.nextInt(), in.next());
        case "transact" -> transact(in.next(), in.nextInt());
        case "consume" -> consume(in.next(), in.nextInt());
        case "follow" -> follow(in.next(), in.nextInt(), in.nextInt());
        case "catch-up" -> catchUp(in.next(), in.nextInt(), in.next(), in.nextInt());
        default -> throw new IllegalArgumentException("unknown command");
      };
      if (failure != null) throw failure;
      return answer;
    } catch (Exception error) {
      // A client that has failed would fail all later rounds, too.
      close();
      return "failed " + error.toString().replace('\n', ' ');
    }
  }

  /** Half of each value is random, so that compression saves about half. */
  static byte[][] createValues() {
    var random = new Random(1);
    var all = new byte[4096][];
    for (int n = 0; n < all.length; n++) {
      var half = new byte[RECORD_BYTES / 2];
      random.nextBytes(half);
      all[n] = Arrays.copyOf(half, RECORD_BYTES);
    }
    return all;
  }

  static ProducerRecord<byte[], byte[]> record(String topic, int n) {
    return new ProducerRecord<>(topic, ("k" + n).getBytes(), values[n % values.length]);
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

  String close() {
    for (var producer : producers.values()) producer.close(Duration.ZERO);
    for (var reader : readers.values()) reader.consumer.close(CloseOptions.timeout(Duration.ZERO));
    producers.clear();
    readers.clear();
    return "done";
  }

  void timed(long since, Exception error) {
    if (error != null) failure = error;
    micros.recordValue(Math.max(0, System.nanoTime() - since) / 1000);
  }

  String result(long count, long began) {
    double rate = count * 1e9 / (System.nanoTime() - began);
    return count + " " + rate + " " + micros.getValueAtPercentile(50) / 1e3 + " " + micros.getMaxValue() / 1e3;
  }

  String create(String topic, int partitions) throws Exception {
    var configs = topic.startsWith("fsync-") ? Map.of("flush.messages", "1") : Map.<String, String>of();
    short replicas = (short) base.getProperty("bootstrap.servers").split(",").length;
    try (var admin = Admin.create(base)) {
      // A new cluster knows its brokers only after a while.
      for (long began = System.nanoTime(); admin.describeCluster().nodes().get().size() < replicas; Thread.sleep(20))
        if (System.nanoTime() - began > 60e9) throw new IllegalStateException("brokers are missing");
      admin.createTopics(List.of(new NewTopic(topic, partitions, replicas).configs(configs))).all().get();
    }
    try (var producer = newProducer(Map.of())) {
      for (int n = 0; n < partitions; n++) producer.send(new ProducerRecord<>(topic, n, null, new byte[1]));
      producer.flush();
      var leader = producer.partitionsFor(topic).get(0).leader();
      return leader.host() + ":" + leader.port();
    }
  }

  /** The size of the batches does not depend on the system's speed, so all systems store the same. */
  String fill(String topic, int records) {
    try (var producer = newProducer(Map.of("linger.ms", 10_000, "batch.size", batchBytes(topic)))) {
      for (int n = 0; n < records; n++) producer.send(record(topic, n), (at, error) -> timed(System.nanoTime(), error));
    }
    return "done";
  }

  /** Only the last record waits for the replicas, because Kafka would take minutes otherwise. */
  String singles(String topic, int records) throws Exception {
    var free = new Semaphore(240);
    try (var producer = newProducer(UNBATCHED)) {
      for (int n = 1; n < records; n++) {
        free.acquire();
        producer.send(record(topic, n), (at, error) -> {
          if (error != null) failure = error;
          free.release();
        });
      }
    }
    try (var producer = newProducer(Map.of())) {
      producer.send(record(topic, 0)).get();
    }
    return "done";
  }

  String produce(String topic, int ms, int records, int inFlight, String codec) throws Exception {
    var producer = producer(topic, Map.of("linger.ms", inFlight > 256 ? 5 : 0, "batch.size", batchBytes(topic), "compression.type", codec));
    var free = new Semaphore(inFlight);
    long began = System.nanoTime();
    for (int n = 0; n < records && System.nanoTime() - began < ms * 1e6; n++) {
      free.acquire();
      long sent = System.nanoTime();
      producer.send(record(topic, n), (at, error) -> {
        timed(sent, error);
        free.release();
      });
    }
    producer.flush();
    return result(micros.getTotalCount(), began);
  }

  String transact(String topic, int ms) {
    var producer = producer(topic, Map.of("transactional.id", "bench"));
    long count = 0, began = System.nanoTime();
    for (int n = 0; System.nanoTime() - began < ms * 1e6; count++) {
      producer.beginTransaction();
      for (int end = n + 10; n < end; n++) producer.send(record(topic, n));
      producer.commitTransaction();
    }
    return result(count, began);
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
        var value = values[n % values.length].clone();
        ByteBuffer.wrap(value).putLong(due);
        producer.send(new ProducerRecord<>(topic, 0, null, value), (at, error) -> acknowledged.accept(due, error));
      }
      producer.flush();
    }, threads);
  }

  String follow(String topic, int ms, int perSecond) throws Exception {
    var reader = readers.computeIfAbsent(topic + " new", key -> new Reader(topic, 500));
    int count = Math.max(1, perSecond * ms / 1000);
    var sent = paced(topic, ms, count, (due, error) -> failure = error == null ? failure : error);
    long began = System.nanoTime();
    while (micros.getTotalCount() < count)
      poll(reader, began, ms, value -> timed(ByteBuffer.wrap(value).getLong(), null));
    sent.get();
    return result(count, began);
  }

  String catchUp(String topic, int ms, String other, int megabytes) throws Exception {
    var sent = paced(other, ms, megabytes * ms * 1000 / RECORD_BYTES, this::timed);
    var read = consume(topic, ms);
    sent.get();
    return read;
  }
}
