<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- Names the released jars of Apache Kafka: broker, client, tools and programs. Nothing is compiled. -->
  <modelVersion>4.0.0</modelVersion>
  <parent><groupId>local</groupId><artifactId>drivers</artifactId><version>1</version></parent>
  <artifactId>kafka-jars</artifactId><packaging>pom</packaging>
  <properties><kafka>4.4.0</kafka></properties>
  <dependencies>
    <!-- First, so that its version of slf4j-api is taken. -->
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>2.0.20</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>${kafka}</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-tools</artifactId><version>${kafka}</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>connect-file</artifactId><version>${kafka}</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>connect-mirror</artifactId><version>${kafka}</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-streams</artifactId><version>${kafka}</version></dependency>
    <!-- The newest release of the examples on Maven Central. -->
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-streams-examples</artifactId><version>4.3.1</version></dependency>
  </dependencies>
</project>
