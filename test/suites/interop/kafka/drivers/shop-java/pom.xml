<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent><groupId>local</groupId><artifactId>drivers</artifactId><version>1</version></parent>
  <artifactId>shop-jars</artifactId><packaging>pom</packaging>
  <dependencies>
    <!-- First, so that its version of slf4j-api is taken. -->
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>2.0.20</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-clients</artifactId><version>4.4.0</version></dependency>
  </dependencies>
</project>
