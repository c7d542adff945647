/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

import io.cloudevents.CloudEvent;
import io.cloudevents.core.message.MessageReader;
import io.cloudevents.http.vertx.VertxMessageFactory;
import io.cloudevents.kafka.CloudEventSerializer;
import io.vertx.core.Handler;
import io.vertx.core.http.HttpServerRequest;
import java.util.HashMap;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * A Broker's ingress. It decodes a request in either content mode, and writes the event to a topic in binary mode.
 *
 * <p>It responds with 202 once Kafka has the record, with 400 if the SDK cannot decode the request, and with 503 if
 * Kafka does not take the record for any reason, including its size.
 */
final class Receiver implements Handler<HttpServerRequest> {
    private final String topic;
    private final Producer<String, CloudEvent> producer;

    /** The overrides replace producer settings, whose defaults include a max.request.size of 1 MiB. */
    Receiver(String bootstrapServers, String topic, Map<String, String> overrides) {
        var config = new HashMap<String, Object>();
        config.put("bootstrap.servers", bootstrapServers);
        config.put("acks", "all");
        config.put("linger.ms", "0");
        config.put("enable.metrics.push", "false");
        config.putAll(overrides);

        this.topic = topic;
        this.producer = new KafkaProducer<>(config, new StringSerializer(), new CloudEventSerializer());
        // Fetch the topic's metadata now, so that the first send does not block the event loop.
        producer.partitionsFor(topic);
    }

    @Override
    public void handle(HttpServerRequest request) {
        VertxMessageFactory.createReader(request)
                .map(MessageReader::toEvent)
                .onSuccess(event -> produce(event, request))
                .onFailure(error -> reject(request, 400, error));
    }

    private void produce(CloudEvent event, HttpServerRequest request) {
        producer.send(new ProducerRecord<>(topic, event), (metadata, error) -> {
            if (error != null) {
                reject(request, 503, error);
                return;
            }
            request.response().setStatusCode(202).end();
        });
    }

    /** Like the Broker, this tells the sender nothing but the status. */
    private void reject(HttpServerRequest request, int status, Throwable cause) {
        System.err.printf("%s: responding with %d: %.300s%n", topic, status, cause);
        request.response().setStatusCode(status).end();
    }
}
