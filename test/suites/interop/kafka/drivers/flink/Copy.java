// Copies a topic exactly once, and adds to each record the count of its records so far, which is
// Flink's state. Arguments: BROKERS SOURCE TARGET CHECKPOINTS [CHECKPOINT_TO_RESTORE].

import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

public class Copy {
  public static void main(String[] args) throws Exception {
    var config = new Configuration();
    config.setString("execution.checkpointing.interval", "2s");
    config.setString("execution.checkpointing.dir", "file://" + args[3]);
    config.setString("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
    config.setString("rest.bind-address", "127.0.0.1");
    if (args.length > 4) config.setString("execution.state-recovery.path", "file://" + args[4]);

    var source = KafkaSource.<String>builder()
        .setBootstrapServers(args[0])
        .setTopics(args[1])
        .setGroupId("flink")
        .setValueOnlyDeserializer(new SimpleStringSchema())
        .build();
    var sink = KafkaSink.<String>builder()
        .setBootstrapServers(args[0])
        .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder()
            .setTopic(args[2])
            .setValueSerializationSchema(new SimpleStringSchema())
            .build())
        .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
        .setTransactionalIdPrefix("flink")
        // Flink's default of an hour is above the default limit of the brokers, as with Kafka.
        .setProperty("transaction.timeout.ms", "900000")
        .build();

    var flink = StreamExecutionEnvironment.createLocalEnvironment(1, config);
    flink.fromSource(source, WatermarkStrategy.noWatermarks(), "source").uid("source")
        .keyBy(value -> "all")
        .map(new Count()).uid("count")
        .sinkTo(sink).uid("sink");
    flink.execute();
  }

  static class Count extends RichMapFunction<String, String> {
    private transient ValueState<Integer> count;

    @Override
    public void open(OpenContext context) {
      count = getRuntimeContext().getState(new ValueStateDescriptor<>("count", Integer.class));
    }

    @Override
    public String map(String value) throws Exception {
      int before = count.value() == null ? 0 : count.value();
      count.update(before + 1);
      return value + " " + before;
    }
  }
}
