// Kafka's Java client in a closed loop. It reads one command a line, and answers each with a line:
//
//   create TOPIC PARTITIONS             the address of the leader of partition 0, once a record is acknowledged
//   delete TOPIC
//   produce TOPIC MS IN_FLIGHT CODEC    records a second, the 99th percentile in ms, and the longest wait in ms
//   transact TOPIC MS PRODUCERS         transactions a second, the 99th percentile and the median in ms
//   consume TOPIC MS                    records a second
//   fsync true|false                    whether Apache Kafka fsyncs each append from now on
//
// A command that fails is answered with "failed" and the reason.
import java.io.FileReader;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.HdrHistogram.ConcurrentHistogram;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;

public class Load {
  static final Properties base = new Properties();
  static final byte[][] values = new byte[4096][];
  /** They are kept between commands, because 16 of them need seconds to connect. */
  static final List<Producer<byte[], byte[]>> transactional = new ArrayList<>();

  public static void main(String[] args) throws Exception {
    base.load(new FileReader(args[0]));
    // Half of each value is random, so that lz4 saves about half.
    var random = new Random(1);
    for (int n = 0; n < values.length; n++) {
      var half = new byte[128];
      random.nextBytes(half);
      values[n] = Arrays.copyOf(half, 256);
    }
    try (var admin = Admin.create(base)) {
      System.out.println("ready");
      for (var in = new Scanner(System.in); in.hasNext(); ) {
        try {
          System.out.println(switch (in.next()) {
            case "create" -> create(admin, in.next(), in.nextInt());
            case "delete" -> admin.deleteTopics(List.of(in.next())).all().get();
            case "fsync" -> fsync(admin, in.nextBoolean());
            case "produce" -> produce(in.next(), in.nextInt(), in.nextInt(), in.next());
            case "transact" -> transact(in.next(), in.nextInt(), in.nextInt());
            default -> consume(in.next(), in.nextInt());
          });
        } catch (Exception error) {
          // A producer that has failed would fail all later rounds, too.
          transactional.forEach(producer -> producer.close(Duration.ZERO));
          transactional.clear();
          System.out.println("failed " + error.toString().replace('\n', ' '));
        }
      }
    }
  }

  static Producer<byte[], byte[]> producer(Map<String, Object> more) {
    var all = (Properties) base.clone();
    all.putAll(more);
    return new KafkaProducer<>(all, new ByteArraySerializer(), new ByteArraySerializer());
  }

  static ProducerRecord<byte[], byte[]> record(String topic, int n) {
    return new ProducerRecord<>(topic, ("k" + n).getBytes(), values[n % values.length]);
  }

  static String create(Admin admin, String topic, int partitions) throws Exception {
    admin.createTopics(List.of(new NewTopic(topic, partitions, (short) 3))).all().get();
    try (var producer = producer(Map.of())) {
      for (int n = 0; n < partitions; n++) producer.send(new ProducerRecord<>(topic, n, null, values[0]));
      producer.send(new ProducerRecord<>(topic, 0, null, values[0])).get();
      var leader = producer.partitionsFor(topic).get(0).leader();
      return leader.host() + ":" + leader.port();
    }
  }

  static Void fsync(Admin admin, boolean isOn) throws Exception {
    var entry = new ConfigEntry("log.flush.interval.messages", "1");
    var change = new AlterConfigOp(entry, isOn ? AlterConfigOp.OpType.SET : AlterConfigOp.OpType.DELETE);
    var allBrokers = new ConfigResource(ConfigResource.Type.BROKER, "");
    return admin.incrementalAlterConfigs(Map.of(allBrokers, List.of(change))).all().get();
  }

  static String produce(String topic, int ms, int inFlight, String codec) throws Exception {
    var free = new Semaphore(inFlight);
    var micros = new ConcurrentHistogram(600_000_000L, 3);
    var failure = new CompletableFuture<Void>();
    // The client reserves a whole batch for each partition.
    int batchBytes = topic.endsWith("-1") ? 262_144 : 16_384;
    long began, ended;
    try (var producer = producer(Map.of("linger.ms", inFlight > 256 ? 5 : 0, "batch.size", batchBytes, "compression.type", codec))) {
      // Connects to all leaders before the clock starts.
      for (int n = 0; n < 32; n++) producer.send(record(topic, n));
      producer.flush();
      began = System.nanoTime();
      for (int n = 0; System.nanoTime() - began < ms * 1e6; n++) {
        free.acquire();
        long sent = System.nanoTime();
        producer.send(record(topic, n), (at, error) -> {
          if (error != null) failure.completeExceptionally(error);
          micros.recordValue((System.nanoTime() - sent) / 1000);
          free.release();
        });
      }
      producer.flush();
      ended = System.nanoTime();
    }
    failure.getNow(null);
    double rate = micros.getTotalCount() * 1e9 / (ended - began);
    return rate + " " + micros.getValueAtPercentile(99) / 1e3 + " " + micros.getMaxValue() / 1e3;
  }

  static String transact(String topic, int ms, int producers) throws Exception {
    while (transactional.size() < producers) {
      var producer = producer(Map.of("transactional.id", "bench-" + transactional.size()));
      producer.initTransactions();
      transactional.add(producer);
    }
    var micros = new ConcurrentHistogram(600_000_000L, 3);
    long began = System.nanoTime();
    var loops = transactional.stream().limit(producers).map(producer -> CompletableFuture.runAsync(() -> {
      for (int n = 0; System.nanoTime() - began < ms * 1e6; ) {
        long begun = System.nanoTime();
        producer.beginTransaction();
        for (int end = n + 10; n < end; n++) producer.send(record(topic, n));
        producer.commitTransaction();
        micros.recordValue((System.nanoTime() - begun) / 1000);
      }
    }, loop -> new Thread(loop).start()));
    CompletableFuture.allOf(loops.toArray(CompletableFuture[]::new)).get();
    double rate = micros.getTotalCount() * 1e9 / (System.nanoTime() - began);
    return rate + " " + micros.getValueAtPercentile(99) / 1e3 + " " + micros.getValueAtPercentile(50) / 1e3;
  }

  static double consume(String topic, int ms) {
    var all = (Properties) base.clone();
    // Otherwise each round would wait for its last fetch, at the end of the topic.
    all.put("fetch.max.wait.ms", 1);
    try (var consumer = new KafkaConsumer<>(all, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
      var partitions = consumer.partitionsFor(topic).stream().map(each -> new TopicPartition(topic, each.partition())).toList();
      consumer.assign(partitions);
      long total = consumer.endOffsets(partitions).values().stream().mapToLong(end -> end).sum();
      long count = 0, began = System.nanoTime();
      for (long roundEnd = 0; System.nanoTime() - began < ms * 1e6; count += consumer.poll(Duration.ofMillis(100)).count()) {
        if (count < roundEnd) continue;
        for (var partition : partitions) consumer.seek(partition, 0);
        roundEnd += total;
      }
      return count * 1e9 / (System.nanoTime() - began);
    }
  }
}
