<?xml version="1.0" encoding="UTF-8"?>
<!-- Binds JRaft's RPC server to the loopback address. The module that uses this one provides JRaft. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>quorate.peers</groupId>
    <artifactId>peers</artifactId>
    <version>1</version>
  </parent>
  <artifactId>loopback</artifactId>
  <dependencies>
    <dependency>
      <groupId>com.alipay.sofa</groupId>
      <artifactId>jraft-core</artifactId>
      <version>${rheakv.version}</version>
      <scope>provided</scope>
    </dependency>
  </dependencies>
</project>
