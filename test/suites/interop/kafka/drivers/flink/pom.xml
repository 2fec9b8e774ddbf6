<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- Names the released jars of Flink and of its Kafka connector. -->
  <modelVersion>4.0.0</modelVersion>
  <parent><groupId>local</groupId><artifactId>drivers</artifactId><version>1</version></parent>
  <artifactId>flink-jars</artifactId><packaging>pom</packaging>
  <!-- The newest Flink that the connector is built for. -->
  <properties><flink>2.2.1</flink></properties>
  <dependencies>
    <!-- First, so that its version of slf4j-api is taken. -->
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>2.0.20</version></dependency>
    <dependency><groupId>org.apache.flink</groupId><artifactId>flink-clients</artifactId><version>${flink}</version></dependency>
    <dependency><groupId>org.apache.flink</groupId><artifactId>flink-streaming-java</artifactId><version>${flink}</version></dependency>
    <dependency><groupId>org.apache.flink</groupId><artifactId>flink-connector-base</artifactId><version>${flink}</version></dependency>
    <dependency><groupId>org.apache.flink</groupId><artifactId>flink-connector-kafka</artifactId><version>5.0.0-2.2</version></dependency>
  </dependencies>
</project>
