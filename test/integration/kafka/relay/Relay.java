/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

import io.vertx.core.Handler;
import io.vertx.core.Vertx;
import io.vertx.core.http.HttpServerRequest;
import io.vertx.core.json.Json;
import io.vertx.ext.web.client.WebClient;
import java.io.IOException;
import java.io.OutputStream;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;

/**
 * A stand-in for the data plane of Knative's Kafka Broker, which is not published as a package. It uses the same
 * libraries, and runs Kafka in the same JVM.
 *
 * <p>Usage: {@code java Relay DIRECTORY}. The relay prints its control URL, and exits when its standard input is
 * closed. A POST of a {@link BrokerSpec} as JSON to that URL creates a Broker, and returns the Broker's URL.
 */
public final class Relay {
    /** The Kafka settings that differ from the defaults, if any, and the Broker's Triggers. */
    record BrokerSpec(Map<String, String> producer, Map<String, String> topic, List<Dispatcher.Trigger> triggers) {
        BrokerSpec {
            producer = Objects.requireNonNullElse(producer, Map.of());
            topic = Objects.requireNonNullElse(topic, Map.of());
        }
    }

    private final Vertx vertx = Vertx.vertx();
    private final String bootstrapServers;
    private final Admin admin;

    private Relay(String bootstrapServers) {
        this.bootstrapServers = bootstrapServers;
        this.admin = Admin.create(Map.of("bootstrap.servers", bootstrapServers));
    }

    public static void main(String[] args) throws IOException {
        // Other threads would keep the JVM alive, and the tests would wait for events that never come.
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });

        var relay = new Relay(EmbeddedKafka.start(Path.of(args[0])));
        System.out.println(relay.listen(relay::handleControlRequest));

        System.in.transferTo(OutputStream.nullOutputStream());
        // The data is temporary, so Kafka needs no clean shutdown.
        Runtime.getRuntime().halt(0);
    }

    private void handleControlRequest(HttpServerRequest request) {
        request.body()
                .map(body -> Json.decodeValue(body, BrokerSpec.class))
                .compose(spec -> vertx.executeBlocking(() -> createBroker(spec)))
                .onSuccess(url -> request.response().end(url))
                .onFailure(error -> request.response().setStatusCode(500).end(error.toString()));
    }

    private String createBroker(BrokerSpec spec) throws Exception {
        String topic = "broker-" + UUID.randomUUID();
        admin.createTopics(List.of(new NewTopic(topic, 1, (short) 1).configs(spec.topic()))).all().get();

        var receiver = new Receiver(bootstrapServers, topic, spec.producer());
        new Thread(new Dispatcher(bootstrapServers, topic, spec.triggers(), WebClient.create(vertx))).start();
        return listen(receiver);
    }

    /** Serves HTTP on a free loopback port, and returns the URL. */
    private String listen(Handler<HttpServerRequest> handler) {
        var listening = vertx.createHttpServer().requestHandler(handler).listen(0, "127.0.0.1");
        return "http://127.0.0.1:" + listening.toCompletionStage().toCompletableFuture().join().actualPort();
    }
}
