<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- Names the released jars of Debezium's connector for PostgreSQL, a plugin of Kafka Connect. -->
  <modelVersion>4.0.0</modelVersion>
  <parent><groupId>local</groupId><artifactId>drivers</artifactId><version>1</version></parent>
  <artifactId>debezium-jars</artifactId><packaging>pom</packaging>
  <dependencies>
    <dependency><groupId>io.debezium</groupId><artifactId>debezium-connector-postgres</artifactId><version>3.8.0.Final</version></dependency>
  </dependencies>
</project>
