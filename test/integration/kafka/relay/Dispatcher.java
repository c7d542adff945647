/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

import io.cloudevents.CloudEvent;
import io.cloudevents.core.builder.CloudEventBuilder;
import io.cloudevents.http.vertx.VertxMessageFactory;
import io.cloudevents.kafka.KafkaMessageFactory;
import io.vertx.ext.web.client.WebClient;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Reads a topic with one partition, and sends each event to the Triggers that match it, always in binary mode. Like a
 * Broker without a delivery spec, it does not retry.
 */
final class Dispatcher implements Runnable {
    private static final Duration DELIVERY_TIMEOUT = Duration.ofMinutes(5);

    /** A Trigger matches an event that has exactly the filter's value for each attribute in the filter. */
    record Trigger(Map<String, String> filter, String subscriber) {
        Trigger {
            filter = Objects.requireNonNullElse(filter, Map.of());
        }

        boolean matches(CloudEvent event) {
            return filter.entrySet().stream().allMatch(want -> want.getValue().equals(attribute(event, want.getKey())));
        }

        private static String attribute(CloudEvent event, String name) {
            boolean isContextAttribute = event.getSpecVersion().getAllAttributes().contains(name);
            Object value = isContextAttribute ? event.getAttribute(name) : event.getExtension(name);
            return value == null ? null : value.toString();
        }
    }

    private final Consumer<String, byte[]> consumer;
    private final List<Trigger> triggers;
    private final WebClient client;

    Dispatcher(String bootstrapServers, String topic, List<Trigger> triggers, WebClient client) {
        Map<String, Object> config = Map.of(
                "bootstrap.servers", bootstrapServers,
                "auto.offset.reset", "earliest",
                "enable.metrics.push", "false",
                // The Broker's default, which is far below the size of a large event.
                "max.partition.fetch.bytes", "65536");

        // The consumer does not call a deserializer for a record without a value, which is an event without data.
        // So the dispatcher decodes records itself.
        this.consumer = new KafkaConsumer<>(config, new StringDeserializer(), new ByteArrayDeserializer());
        this.triggers = triggers;
        this.client = client;
        consumer.assign(List.of(new TopicPartition(topic, 0)));
    }

    /** Dispatches events until the JVM exits. */
    @Override
    public void run() {
        while (true) {
            consumer.poll(Duration.ofMinutes(1)).forEach(this::dispatch);
        }
    }

    private void dispatch(ConsumerRecord<String, byte[]> record) {
        CloudEvent event = CloudEventBuilder.from(KafkaMessageFactory.createReader(record).toEvent())
                .withExtension("knativekafkapartition", record.partition())
                .withExtension("knativekafkaoffset", record.offset())
                .build();
        for (Trigger trigger : triggers) {
            if (trigger.matches(event)) {
                deliver(event, trigger.subscriber());
            }
        }
    }

    private void deliver(CloudEvent event, String subscriber) {
        var request = client.postAbs(subscriber).timeout(DELIVERY_TIMEOUT.toMillis());
        try {
            var response = VertxMessageFactory.createWriter(request).writeBinary(event);
            int status = response.toCompletionStage().toCompletableFuture().join().statusCode();
            if (status >= 300) {
                System.err.printf("dropping event %s: %s responded with %d%n", event.getId(), subscriber, status);
            }
        } catch (RuntimeException error) {
            System.err.printf("dropping event %s: %.300s%n", event.getId(), error);
        }
    }
}
