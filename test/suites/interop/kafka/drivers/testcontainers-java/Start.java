// Starts the image through Testcontainers' Kafka module, prints the broker's address, and stops it when
// the input ends. The argument chooses one of the module's classes.

import java.time.Duration;
import java.util.function.Function;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.containers.Network;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

public class Start {
  @SuppressWarnings("deprecation")
  public static void main(String[] arguments) throws Exception {
    var apache = DockerImageName.parse("cairn").asCompatibleSubstituteFor("apache/kafka");
    var confluent = DockerImageName.parse("cairn").asCompatibleSubstituteFor("confluentinc/cp-kafka");
    switch (arguments[0]) {
      case "apache" -> serve(new KafkaContainer(apache), KafkaContainer::getBootstrapServers);
      case "confluent" -> {
        try (var network = Network.newNetwork()) {
          var container = new ConfluentKafkaContainer(confluent).withNetwork(network).withListener("kafka:19092");
          serve(container, ConfluentKafkaContainer::getBootstrapServers);
        }
      }
      case "deprecated" -> serve(
          new org.testcontainers.containers.KafkaContainer(confluent),
          container -> container.getBootstrapServers().replace("PLAINTEXT://", ""));
      default -> throw new IllegalArgumentException(arguments[0]);
    }
  }

  static <C extends GenericContainer<C>> void serve(C container, Function<C, String> address) throws Exception {
    try (container) {
      container.withStartupTimeout(Duration.ofMinutes(15)).start();
      System.out.println("broker " + address.apply(container));
      System.in.readAllBytes();
    }
  }
}
