#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Library: io.cloudevents:cloudevents-http-vertx 4.0.1, the Vert.x HTTP binding of
# the CloudEvents SDK for Java.
#
# A program sends an event in binary mode, with an attribute outside ASCII. The
# HTTP binding of CloudEvents requires percent-encoded UTF-8. Instead, the SDK
# sends Latin-1, and a question mark for every other character. Tokyo and Osaka,
# written in Japanese, arrive as the same value, and nothing reports an error.
#
# What to do: percent-encode such values first, or use structured mode.
#
# The output, which this script compares, has the bytes of the header in hex:
# > Zurich: 5a fc 72 69 63 68
# > Tokyo: 3f 3f
# > Osaka: 3f 3f

set -o errexit -o nounset -o pipefail

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

cat >"$tmp/pom.xml" <<'EOF'
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>finding</groupId>
  <artifactId>finding</artifactId>
  <version>0</version>
  <dependencies>
    <dependency>
      <groupId>io.cloudevents</groupId>
      <artifactId>cloudevents-http-vertx</artifactId>
      <version>4.0.1</version>
    </dependency>
  </dependencies>
</project>
EOF

cat >"$tmp/Show.java" <<'EOF'
import static java.nio.charset.StandardCharsets.ISO_8859_1;

import io.cloudevents.core.builder.CloudEventBuilder;
import io.cloudevents.http.vertx.VertxMessageFactory;
import io.vertx.core.Vertx;
import io.vertx.ext.web.client.WebClient;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.URI;
import java.util.HexFormat;

public class Show {
    public static void main(String[] args) throws Exception {
        var vertx = Vertx.vertx();
        try {
            var client = WebClient.create(vertx);
            show(client, "Zurich", "Z\u00fcrich");
            show(client, "Tokyo", "\u6771\u4eac");
            show(client, "Osaka", "\u5927\u962a");
        } finally {
            vertx.close();
        }
    }

    static void show(WebClient client, String label, String city) throws Exception {
        var event = CloudEventBuilder.v1()
                .withId("1")
                .withSource(URI.create("/models/weather"))
                .withType("response")
                .withExtension("city", city)
                .build();

        // A plain socket shows the bytes on the wire.
        try (var server = new ServerSocket(0, 1, InetAddress.getByName("127.0.0.1"))) {
            server.setSoTimeout(120_000);
            VertxMessageFactory.createWriter(client.post(server.getLocalPort(), "127.0.0.1", "/")).writeBinary(event);
            try (var socket = server.accept()) {
                var request = new BufferedReader(new InputStreamReader(socket.getInputStream(), ISO_8859_1));
                String header = request.lines().filter(line -> line.startsWith("ce-city: ")).findFirst().orElseThrow();
                byte[] value = header.substring("ce-city: ".length()).getBytes(ISO_8859_1);
                System.out.println(label + ": " + HexFormat.ofDelimiter(" ").formatHex(value));
            }
        }
    }
}
EOF

mvn --batch-mode --quiet --file "$tmp/pom.xml" -Dmaven.repo.local="$tmp/repository" \
	org.apache.maven.plugins:maven-dependency-plugin:3.8.1:build-classpath -Dmdep.outputFile="$tmp/classpath" \
	>"$tmp/log" 2>&1 || { cat "$tmp/log" >&2; exit 1; }

java --class-path "$(cat "$tmp/classpath")" "$tmp/Show.java" | tee "$tmp/seen"
sed -n 's/^# > //p' "$0" | diff - "$tmp/seen"
