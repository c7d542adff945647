/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Properties;
import kafka.server.KafkaConfig;
import kafka.server.KafkaRaftServer;
import kafka.tools.StorageTool;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.utils.Time;

/** A single Kafka node in KRaft mode. It listens on loopback, and has Kafka's default size limits. */
final class EmbeddedKafka {
    private EmbeddedKafka() {}

    /** Starts Kafka with its files in an empty directory, and returns its host:port. It runs until the JVM exits. */
    static String start(Path directory) throws IOException {
        String brokerAddress;
        String controllerAddress;
        try (var brokerSocket = reservePort(); var controllerSocket = reservePort()) {
            brokerAddress = "127.0.0.1:" + brokerSocket.getLocalPort();
            controllerAddress = "127.0.0.1:" + controllerSocket.getLocalPort();
        }

        var config = new Properties();
        config.put("node.id", "1");
        config.put("process.roles", "broker,controller");
        config.put("listeners", "PLAINTEXT://" + brokerAddress + ",CONTROLLER://" + controllerAddress);
        config.put("controller.listener.names", "CONTROLLER");
        config.put("controller.quorum.voters", "1@" + controllerAddress);
        config.put("log.dirs", directory.resolve("logs").toString());
        config.put("offsets.topic.replication.factor", "1");
        // On a busy machine, the node must not be fenced because a heartbeat to itself is late.
        config.put("broker.session.timeout.ms", "600000");
        config.put("initial.broker.registration.timeout.ms", "600000");

        formatStorage(directory.resolve("server.properties"), config);
        new KafkaRaftServer(KafkaConfig.fromProps(config, false), Time.SYSTEM).startup();
        return brokerAddress;
    }

    private static ServerSocket reservePort() throws IOException {
        return new ServerSocket(0, 1, InetAddress.getByName("127.0.0.1"));
    }

    private static void formatStorage(Path configFile, Properties config) throws IOException {
        try (var writer = Files.newBufferedWriter(configFile)) {
            config.store(writer, null);
        }
        String[] args = {"format", "--config=" + configFile, "--cluster-id=" + Uuid.randomUuid()};
        int exitCode = StorageTool.execute(args, System.err);
        if (exitCode != 0) {
            throw new IOException("format Kafka's storage: exit code " + exitCode);
        }
    }
}
