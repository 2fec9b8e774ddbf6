<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- Names the released jars of Debezium's connector for PostgreSQL, a plugin of Kafka Connect. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>local</groupId><artifactId>debezium-jars</artifactId><version>1</version><packaging>pom</packaging>
  <dependencies>
    <dependency><groupId>io.debezium</groupId><artifactId>debezium-connector-postgres</artifactId><version>3.7.1.Final</version></dependency>
  </dependencies>
</project>
