<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- Names the jars of another release of Kafka's broker, for the test of a move. Nothing is compiled. -->
  <modelVersion>4.0.0</modelVersion>
  <parent><groupId>local</groupId><artifactId>drivers</artifactId><version>1</version></parent>
  <artifactId>broker-jars</artifactId><packaging>pom</packaging>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>3.9.1</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
