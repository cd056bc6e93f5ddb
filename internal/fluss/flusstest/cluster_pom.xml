<?xml version="1.0" encoding="UTF-8"?>
<!-- The jars of a Fluss server. fluss-server is shaded: ZooKeeper, netty and RocksDB are inside, and its
     own POM lists them again, so everything it drags along is excluded. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>intentlog</groupId>
  <artifactId>fluss-cluster</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.fluss</groupId>
      <artifactId>fluss-server</artifactId>
      <version>${fluss.version}</version>
      <exclusions>
        <exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion>
      </exclusions>
    </dependency>
    <!-- The jars of Fluss contain the API of SLF4J 1.7, which version 2 doesn't bind to. -->
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>1.7.36</version>
    </dependency>
  </dependencies>
</project>
