<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- Names the jars of another release of Kafka's broker, for the test of a move. Nothing is compiled. -->
  <modelVersion>4.0.0</modelVersion>
  <parent><groupId>local</groupId><artifactId>drivers</artifactId><version>1</version></parent>
  <artifactId>broker-jars</artifactId><packaging>pom</packaging>
  <dependencies>
    <!-- First, so that its version of slf4j-api is taken. -->
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>2.0.20</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>4.4.0</version></dependency>
  </dependencies>
</project>
