/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package queueproxy runs our queue-proxy without a cluster, as a pod would have it.
package queueproxy

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
)

// constants are those of Knative Serving that keep two queue-proxies from one machine, and their tests from an end.
var constants = []struct{ file, shipped, here string }{
	{"pkg/networking/constants.go", "QueueAdminPort = 8022", "QueueAdminPort = 0"},
	{"pkg/networking/constants.go", "AutoscalingQueueMetricsPort = 9090", "AutoscalingQueueMetricsPort = 0"},
	{"pkg/queue/constants.go", `PodInfoDirectory = "/etc/podinfo"`, `PodInfoDirectory = "podinfo"`},
	{"pkg/queue/sharedmain/main.go", "drainSleepDuration = 30 * time.Second", "drainSleepDuration = time.Second"},
	{"pkg/queue/sharedmain/main.go", "hijackDrainDuration = 60 * time.Second", "hijackDrainDuration = 10 * time.Second"},
}

// Build writes the program to a path, with other constants. Root is the folder of go.mod.
func Build(ctx context.Context, root, to string) error {
	directory, err := os.MkdirTemp("", "serving")
	if err != nil {
		return err
	}
	defer os.RemoveAll(directory)
	run := func(arguments ...string) (string, error) {
		command := exec.CommandContext(ctx, "go", arguments...)
		command.Dir, command.Env = root, append(os.Environ(), "CGO_ENABLED=0") // As it ships.
		output, err := command.CombinedOutput()
		if err != nil {
			err = fmt.Errorf("go %s: %w\n%s", strings.Join(arguments, " "), err, output)
		}
		return strings.TrimSpace(string(output)), err
	}
	if _, err := run("mod", "download", "knative.dev/serving"); err != nil {
		return err
	}
	serving, err := run("list", "-m", "-f", "{{.Dir}}", "knative.dev/serving")
	if err != nil {
		return err
	}
	if err := os.CopyFS(filepath.Join(directory, "pkg"), os.DirFS(filepath.Join(serving, "pkg"))); err != nil {
		return err
	}
	for _, c := range constants {
		path := filepath.Join(directory, c.file)
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		changed := strings.Replace(string(content), c.shipped, c.here, 1)
		if changed == string(content) {
			return fmt.Errorf("%s of Knative Serving has no %q any more", c.file, c.shipped)
		}
		if err := os.WriteFile(path, []byte(changed), 0o600); err != nil {
			return err
		}
	}
	for from, name := range map[string]string{
		filepath.Join(serving, "go.mod"): "go.mod", filepath.Join(root, "go.mod"): "with.mod", filepath.Join(root, "go.sum"): "with.sum",
	} {
		content, err := os.ReadFile(from)
		if err == nil {
			err = os.WriteFile(filepath.Join(directory, name), content, 0o600)
		}
		if err != nil {
			return err
		}
	}
	with := filepath.Join(directory, "with.mod")
	if _, err := run("mod", "edit", "-replace=knative.dev/serving="+directory, with); err != nil {
		return err
	}
	_, err = run("build", "-modfile="+with, "-trimpath", "-ldflags=-s -w", "-o", to, "./cmd/queue-proxy")
	return err
}

// Pod is what a queue-proxy is told by its pod.
type Pod struct {
	// Directory is where the pod's files are.
	Directory string
	// Service and Revision are those of the model, which listens on Port of the loopback.
	Service, Revision string
	Port              int
	// Annotations are the pod's.
	Annotations map[string]string
}

// CaptureAnnotations returns the annotations that have a queue-proxy do what an agent does with these arguments.
func CaptureAnnotations(arguments []string) map[string]string {
	value, _ := json.Marshal(arguments) // They are texts.
	return map[string]string{bindings.AgentAnnotationKey: string(value)}
}

// Command returns the command that runs a queue-proxy, and the addresses that will serve the model and the metrics.
func (p Pod) Command(path string) (command *exec.Cmd, model, metrics string, err error) {
	// As the kubelet writes it.
	var annotations strings.Builder
	for _, key := range slices.Sorted(maps.Keys(p.Annotations)) {
		fmt.Fprintf(&annotations, "%s=%q\n", key, p.Annotations[key])
	}
	if err := os.MkdirAll(filepath.Join(p.Directory, "podinfo"), 0o700); err != nil {
		return nil, "", "", err
	}
	if err := os.WriteFile(filepath.Join(p.Directory, "podinfo", "annotations"), []byte(annotations.String()), 0o600); err != nil {
		return nil, "", "", err
	}
	var ports [2]string
	for i := range ports {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, "", "", err
		}
		defer listener.Close()
		_, ports[i], _ = net.SplitHostPort(listener.Addr().String())
	}
	namespace, service, _ := strings.Cut(p.Service, "/")
	command = exec.Command(path)
	command.Dir = p.Directory
	command.Env = append(os.Environ(),
		"CONTAINER_CONCURRENCY=0", "QUEUE_SERVING_PORT="+ports[0], "QUEUE_SERVING_TLS_PORT=0", "USER_PORT="+strconv.Itoa(p.Port),
		// Without it queue-proxy itself breaks off one stream in two hundred on a busy machine.
		"ENABLE_HTTP_FULL_DUPLEX=true",
		"REVISION_TIMEOUT_SECONDS=300", "SERVING_LOGGING_CONFIG=", "SERVING_LOGGING_LEVEL=", "SYSTEM_NAMESPACE=knative-serving",
		"SERVING_NAMESPACE="+namespace, "SERVING_SERVICE="+service, "SERVING_CONFIGURATION="+service, "SERVING_REVISION="+p.Revision,
		"SERVING_POD="+p.Revision+"-deployment-x", "SERVING_POD_IP=127.0.0.1",
		`OBSERVABILITY_CONFIG={"requestMetrics":{"protocol":"prometheus","endpoint":"127.0.0.1:`+ports[1]+`"}}`)
	return command, "127.0.0.1:" + ports[0], "127.0.0.1:" + ports[1], nil
}
