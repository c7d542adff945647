/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package queueproxy builds Sidenote's queue-proxy and runs it outside a cluster, with the environment variables and
// files that it would have in a pod.
package queueproxy

import (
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
	"github.com/sidenote-dev/sidenote/test/lib/freeport"
)

// Pod describes the pod that a queue-proxy runs in.
type Pod struct {
	// Directory is the working directory of the process. The downward API files are written below it.
	Directory string
	// Service is the model's Knative Service, as "namespace/name".
	Service string
	// Revision is the name of the model's Revision.
	Revision string
	// UserPort is the loopback port that queue-proxy forwards requests to.
	UserPort int
	// Annotations are the pod's annotations.
	Annotations map[string]string
}

// AgentAnnotations returns the pod annotations that make queue-proxy log requests like an agent started with
// the given command-line arguments.
func AgentAnnotations(args []string) map[string]string {
	value, _ := json.Marshal(args) // Marshaling strings cannot fail.
	return map[string]string{bindings.AgentAnnotationKey: string(value)}
}

// Command writes the pod's files and returns an unstarted command for binary, which must come from Build.
// It also returns the host:port addresses on which the process will serve the model and its metrics.
func (p Pod) Command(binary string) (cmd *exec.Cmd, servingAddress, metricsAddress string, err error) {
	if err := p.writeAnnotations(); err != nil {
		return nil, "", "", fmt.Errorf("write pod annotations: %w", err)
	}

	servingAddress, err = freeport.Reserve()
	if err != nil {
		return nil, "", "", fmt.Errorf("reserve the serving port: %w", err)
	}
	metricsAddress, err = freeport.Reserve()
	if err != nil {
		return nil, "", "", fmt.Errorf("reserve the metrics port: %w", err)
	}
	_, servingPort, _ := net.SplitHostPort(servingAddress)

	namespace, service, _ := strings.Cut(p.Service, "/")
	cmd = exec.Command(binary)
	cmd.Dir = p.Directory
	cmd.Env = append(os.Environ(),
		"CONTAINER_CONCURRENCY=0",
		"QUEUE_SERVING_PORT="+servingPort,
		"QUEUE_SERVING_TLS_PORT=0",
		"USER_PORT="+strconv.Itoa(p.UserPort),
		// Without full duplex, Knative's own proxy aborts about one stream in 200 on a busy machine.
		"ENABLE_HTTP_FULL_DUPLEX=true",
		"REVISION_TIMEOUT_SECONDS=300",
		"SERVING_LOGGING_CONFIG=",
		"SERVING_LOGGING_LEVEL=",
		"SYSTEM_NAMESPACE=knative-serving",
		"SERVING_NAMESPACE="+namespace,
		"SERVING_SERVICE="+service,
		"SERVING_CONFIGURATION="+service,
		"SERVING_REVISION="+p.Revision,
		"SERVING_POD="+p.Revision+"-deployment-x",
		"SERVING_POD_IP=127.0.0.1",
		`OBSERVABILITY_CONFIG={"requestMetrics":{"protocol":"prometheus","endpoint":"`+metricsAddress+`"}}`,
	)
	return cmd, servingAddress, metricsAddress, nil
}

// writeAnnotations writes the annotations file in the format of the kubelet's downward API volume.
func (p Pod) writeAnnotations() error {
	var content strings.Builder
	for _, key := range slices.Sorted(maps.Keys(p.Annotations)) {
		fmt.Fprintf(&content, "%s=%q\n", key, p.Annotations[key])
	}

	dir := filepath.Join(p.Directory, podInfoDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "annotations"), []byte(content.String()), 0o600)
}
