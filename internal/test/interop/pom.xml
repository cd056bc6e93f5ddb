<?xml version="1.0" encoding="UTF-8"?>
<!-- What stands beside the official Java client in the class path of the programs here.
     The client itself is taken whole: see interop.go. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>intentlog</groupId>
  <artifactId>interop</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <!-- The jars of Fluss contain the API of SLF4J 1.7, which version 2 doesn't bind to. -->
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>1.7.36</version>
    </dependency>
  </dependencies>
</project>
