import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

public class Driver {
  static final Map<String, Object> settings = new HashMap<>();
  static final Scanner input = new Scanner(System.in);

  public static void main(String[] args) throws Exception {
    settings.put("bootstrap.servers", args[1]);
    if (System.getenv("RACK") != null) settings.put("client.rack", System.getenv("RACK"));
    if (args[0].equals("produce")) produce(args[2], args[3], args[4]);
    else if (args[0].equals("read")) print(reader(args[2], args[3], Long.parseLong(args[4])));
    else print(member(args[2], args[3], orNull(args[4])));
  }

  static String orNull(String text) {
    return text.equals("NULL") ? null : text;
  }

  static void produce(String topic, String codec, String acks) throws Exception {
    settings.putAll(Map.of("compression.type", codec, "acks", acks, "enable.idempotence", acks.equals("-1")));
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      var results = new ArrayList<Future<RecordMetadata>>();
      while (input.hasNextLine()) {
        var fields = input.nextLine().split(",", -1);
        var record = new ProducerRecord<>(topic, null, Long.valueOf(fields[0]), orNull(fields[1]), orNull(fields[2]));
        record.headers().add("a", "1".getBytes()).add("b", "2".getBytes());
        results.add(producer.send(record));
      }
      for (var result : results) result.get();
    }
  }

  static Consumer<String, String> reader(String topic, String by, long start) {
    settings.put("isolation.level", "read_committed");
    var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    var partition = new TopicPartition(topic, 0);
    consumer.assign(List.of(partition));
    if (by.equals("time")) start = consumer.offsetsForTimes(Map.of(partition, start)).get(partition).offset();
    consumer.seek(partition, start);
    return consumer;
  }

  static Consumer<String, String> member(String topic, String strategy, String instance) {
    var assignor = strategy.equals("eager") ? RangeAssignor.class : CooperativeStickyAssignor.class;
    settings.putAll(Map.of("group.id", topic, "auto.offset.reset", "earliest", "auto.commit.interval.ms", 200));
    if (strategy.startsWith("consumer")) settings.put("group.protocol", "consumer");
    else settings.putAll(Map.of("heartbeat.interval.ms", 300, "partition.assignment.strategy", assignor.getName()));
    if (instance != null) settings.put("group.instance.id", instance);
    var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    var listener = new ConsumerRebalanceListener() {
      public void onPartitionsRevoked(Collection<TopicPartition> partitions) {}

      public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
        System.out.println("assigned");
      }
    };
    if (strategy.equals("consumer-pattern")) consumer.subscribe(new SubscriptionPattern(topic + "(-.*)?"), listener);
    else consumer.subscribe(List.of(topic), listener);
    return consumer;
  }

  static void print(Consumer<String, String> consumer) {
    var inputEnd = CompletableFuture.runAsync(input::hasNextLine, ForkJoinPool.commonPool()::execute);
    while (!inputEnd.isDone()) {
      for (var record : consumer.poll(Duration.ofMillis(100))) {
        var line = new StringJoiner(",").add(record.partition() + "," + record.offset() + "," + record.timestamp());
        line.add(Objects.toString(record.key(), "NULL")).add(Objects.toString(record.value(), "NULL"));
        for (var header : record.headers()) line.add(header.key() + "=" + new String(header.value()));
        System.out.println(line);
      }
    }
    consumer.close();
  }
}
