//go:build kafka

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package kafka

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/conformance"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const missingToolRemedy = "install JDK 25 and Maven, for example with apt-get install openjdk-25-jdk-headless maven"

// relayURL is the control URL of the relay that all tests share.
var relayURL string

func TestMain(m *testing.M) {
	if err := runWithRelay(m); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// runWithRelay builds and starts the relay, and runs the tests. If they fail, the error holds the relay's log.
func runWithRelay(m *testing.M) error {
	dir, err := os.MkdirTemp("", "sidenote-kafka-")
	if err != nil {
		return fmt.Errorf("create a directory for the relay: %w", err)
	}
	defer os.RemoveAll(dir)

	classPath, err := buildRelay(dir)
	if err != nil {
		return fmt.Errorf("build the relay: %w", err)
	}

	logs := new(agenttest.SyncBuffer)
	stop, err := startRelay(dir, classPath, logs)
	if err != nil {
		return fmt.Errorf("start the relay: %w\n%s", err, logs)
	}
	defer stop()

	if m.Run() != 0 {
		return fmt.Errorf("tail of the relay's log:\n%s", logs.Tail(4<<10))
	}
	return nil
}

// buildRelay downloads the relay's dependencies to Maven's local repository, compiles the relay into dir, and returns
// its class path.
func buildRelay(dir string) (string, error) {
	for _, tool := range []string{"java", "javac", "mvn"} {
		if _, err := exec.LookPath(tool); err != nil {
			return "", fmt.Errorf("%w: %s", err, missingToolRemedy)
		}
	}

	classPathFile := filepath.Join(dir, "classpath")
	err := runTool("mvn", "--batch-mode", "--quiet", "--strict-checksums", "--file=relay/pom.xml",
		"enforcer:enforce", "dependency:build-classpath", "-Dmdep.outputFile="+classPathFile)
	if err != nil {
		return "", err
	}
	dependencies, err := os.ReadFile(classPathFile)
	if err != nil {
		return "", fmt.Errorf("read the class path: %w", err)
	}

	classesDir := filepath.Join(dir, "classes")
	err = runTool("javac", "--release=25", "-proc:none", "--class-path="+string(dependencies), "--source-path=relay",
		"-d", classesDir, "relay/Relay.java")
	if err != nil {
		return "", err
	}
	return classesDir + string(os.PathListSeparator) + string(dependencies), nil
}

func runTool(name string, args ...string) error {
	if output, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("run %s: %w\n%s", name, err, output)
	}
	return nil
}

// startRelay starts the relay and sets relayURL. The relay also exits if the test process dies, because that closes
// its standard input.
func startRelay(dir, classPath string, logs io.Writer) (stop func(), err error) {
	// The optimizing compiler would only slow down so short a run.
	cmd := exec.Command("java", "-Xmx1g", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
		"--class-path="+classPath, "Relay", dir)
	cmd.Stderr = logs
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, fmt.Errorf("open standard input: %w", err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, fmt.Errorf("open standard output: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("run java: %w", err)
	}
	stop = func() {
		stdin.Close()
		_ = cmd.Wait()
	}

	line, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		stop()
		return nil, fmt.Errorf("read the control URL: %w", err)
	}
	relayURL = strings.TrimSpace(line)
	return stop, nil
}

// kafkaSettings holds the settings of a Broker that differ from the defaults.
type kafkaSettings struct {
	Producer map[string]string `json:"producer,omitempty"`
	Topic    map[string]string `json:"topic,omitempty"`
}

type trigger struct {
	Filter     conformance.Filter `json:"filter"`
	Subscriber string             `json:"subscriber"`
}

// createBroker creates a Broker with its own topic, and returns its URL.
func createBroker(t testing.TB, settings kafkaSettings, triggers ...trigger) string {
	t.Helper()
	spec, err := json.Marshal(struct {
		kafkaSettings
		Triggers []trigger `json:"triggers"`
	}{settings, triggers})
	if err != nil {
		t.Fatal("failed to encode the Broker:", err)
	}

	resp, err := agenttest.HTTP1Client(t).Post(relayURL, "application/json", bytes.NewReader(spec))
	if err != nil {
		t.Fatal("failed to create a Broker:", err)
	}
	defer resp.Body.Close()
	body := agenttest.ReadAll(t, resp)
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("failed to create a Broker: %s: %s", resp.Status, body)
	}
	return body
}

// createBrokerWithSubscriber creates a Broker that delivers every event to the returned sink.
func createBrokerWithSubscriber(t testing.TB, settings kafkaSettings) (brokerURL string, subscriber *agenttest.Sink) {
	t.Helper()
	subscriber = agenttest.NewSink(t)
	return createBroker(t, settings, trigger{Subscriber: subscriber.URL}), subscriber
}

// routeThroughKafka is the conformance.Router for a Broker with default settings.
func routeThroughKafka(t testing.TB, filters []conformance.Filter) conformance.Subscribers {
	t.Helper()
	sinks := make([]*agenttest.Sink, len(filters))
	triggers := make([]trigger, len(filters))
	for i, filter := range filters {
		sinks[i] = agenttest.NewSink(t)
		triggers[i] = trigger{Filter: filter, Subscriber: sinks[i].URL}
	}
	return conformance.Subscribers{
		SinkURL:    createBroker(t, kafkaSettings{}, triggers...),
		ReceivedBy: func(trigger int) []agenttest.Event { return sinks[trigger].Events() },
	}
}
