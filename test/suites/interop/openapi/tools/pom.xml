<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- Names the jar of OpenAPI Generator, which has its dependencies inside. Nothing is compiled. -->
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>local</groupId><artifactId>drivers</artifactId><version>1</version>
    <relativePath>../../kafka/drivers</relativePath>
  </parent>
  <artifactId>openapi-generator</artifactId><packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.openapitools</groupId><artifactId>openapi-generator-cli</artifactId><version>7.27.0</version>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
    </dependency>
  </dependencies>
</project>
