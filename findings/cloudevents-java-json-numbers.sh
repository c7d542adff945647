#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Library: io.cloudevents:cloudevents-json-jackson 4.0.1, the JSON format of the
# CloudEvents SDK for Java.
#
# A program reads an event in structured mode, and asks for the bytes of its JSON
# data. One expects the numbers that were sent. Instead, the SDK has converted
# them to doubles: a long decimal loses digits, a tiny probability becomes 0, and
# a large number becomes a string. Nothing reports an error.
#
# What to do: send the data as data_base64, or use binary mode.
#
# The output, which this script compares:
# > sent: [1.10,12345678901234567.89,1e-400,1e400]
# > data: [1.1,1.2345678901234568E16,0.0,"Infinity"]
# > data_base64: [1.10,12345678901234567.89,1e-400,1e400]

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
      <artifactId>cloudevents-json-jackson</artifactId>
      <version>4.0.1</version>
    </dependency>
  </dependencies>
</project>
EOF

cat >"$tmp/Show.java" <<'EOF'
import static java.nio.charset.StandardCharsets.UTF_8;

import io.cloudevents.jackson.JsonFormat;
import java.util.Base64;

public class Show {
    public static void main(String[] args) {
        String data = "[1.10,12345678901234567.89,1e-400,1e400]";
        System.out.println("sent: " + data);
        show("data", data);
        show("data_base64", "\"" + Base64.getEncoder().encodeToString(data.getBytes(UTF_8)) + "\"");
    }

    static void show(String field, String value) {
        String json = """
                {"specversion":"1.0","id":"1","source":"/models/price","type":"response",
                 "datacontenttype":"application/json","%s":%s}""".formatted(field, value);
        byte[] data = new JsonFormat().deserialize(json.getBytes(UTF_8)).getData().toBytes();
        System.out.println(field + ": " + new String(data, UTF_8));
    }
}
EOF

mvn --batch-mode --quiet --file "$tmp/pom.xml" -Dmaven.repo.local="$tmp/repository" \
	org.apache.maven.plugins:maven-dependency-plugin:3.8.1:build-classpath -Dmdep.outputFile="$tmp/classpath" \
	>"$tmp/log" 2>&1 || { cat "$tmp/log" >&2; exit 1; }

java --class-path "$(cat "$tmp/classpath")" "$tmp/Show.java" | tee "$tmp/seen"
sed -n 's/^# > //p' "$0" | diff - "$tmp/seen"
