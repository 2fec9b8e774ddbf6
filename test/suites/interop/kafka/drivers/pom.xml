<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- The parent of the drivers' files. Maven only fetches their jars; scripts/ci-tools compiles. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>local</groupId><artifactId>drivers</artifactId><version>1</version><packaging>pom</packaging>
  <build>
    <plugins>
      <plugin><artifactId>maven-dependency-plugin</artifactId><version>3.11.0</version></plugin>
      <plugin>
        <artifactId>maven-enforcer-plugin</artifactId><version>3.7.0</version>
        <executions><execution><goals><goal>enforce</goal></goals></execution></executions>
        <configuration>
          <rules>
            <requireJavaVersion><version>25</version></requireJavaVersion>
            <requireMavenVersion><version>3.10</version></requireMavenVersion>
          </rules>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
