/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package kube

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
)

// tableSelector selects the pods of config/table and of charts/sidenote-table. It excludes pods with the labels that
// Knative and KServe always set on models. Otherwise a model's author, who may have no access to the table, could label
// a pod to pose as a table server.
const tableSelector = "app.kubernetes.io/name=sidenote,app.kubernetes.io/component=table," +
	"!serving.knative.dev/revision,!serving.kserve.io/inferenceservice"

// ErrNoTablePod means that no pod of a table server runs in a namespace.
var ErrNoTablePod = errors.New("no table server has a pod")

// TableServers returns the sorted names of the Deployments of the table servers in a namespace. It fails if one is not
// ready, or with [ErrNoTablePod]. It cannot see a server that has no pod.
func (c *Client) TableServers(ctx context.Context, namespace string) ([]string, error) {
	servers, err := c.listTableServers(ctx, namespace)
	if err != nil {
		return nil, err
	}
	if len(servers) == 0 {
		return nil, fmt.Errorf("%w in namespace %s: see kubectl -n %[2]s get deployments", ErrNoTablePod, namespace)
	}
	names := slices.Sorted(maps.Keys(servers))
	for _, name := range names {
		if _, _, err := chooseTablePod(namespace, name, servers[name]); err != nil {
			return nil, err
		}
	}
	return names, nil
}

// TableTransport returns a transport that sends every request to the web UI and API of one of [Client.TableServers].
// It looks up the pod for each connection, so it outlasts a restart.
func (c *Client) TableTransport(namespace, server string) *http.Transport {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		servers, err := c.listTableServers(ctx, namespace)
		if err != nil {
			return nil, err
		}
		pod, port, err := chooseTablePod(namespace, server, servers[server])
		if err != nil {
			return nil, err
		}
		return c.DialPod(ctx, namespace, pod, port)
	}
	// Keep six idle connections, as many as a browser uses, because each new port forward takes several round trips.
	return &http.Transport{DialContext: dial, IdleConnTimeout: time.Minute, MaxIdleConnsPerHost: 6}
}

// TableNamespaces returns the sorted namespaces in which a table server has a pod.
func (c *Client) TableNamespaces(ctx context.Context) ([]string, error) {
	pods, err := c.listTablePods(ctx, "")
	var namespaces []string
	for _, pod := range pods {
		namespaces = append(namespaces, pod.Namespace)
	}
	slices.Sort(namespaces)
	return slices.Compact(namespaces), err
}

// listTableServers returns the pods of each server.
func (c *Client) listTableServers(ctx context.Context, namespace string) (map[string][]corev1.Pod, error) {
	pods, err := c.listTablePods(ctx, namespace)
	if err != nil {
		return nil, err
	}
	servers := make(map[string][]corev1.Pod)
	for _, pod := range pods {
		// Skip pods that have ended. An evicted pod may belong to a server that no longer exists.
		if pod.Status.Phase == corev1.PodFailed || pod.Status.Phase == corev1.PodSucceeded {
			continue
		}
		name := cmp.Or(pod.Labels["app"], pod.Name)
		servers[name] = append(servers[name], pod)
	}
	return servers, nil
}

// chooseTablePod returns the one ready pod of a server, and the port of its API.
func chooseTablePod(namespace, server string, pods []corev1.Pod) (name string, port int, err error) {
	ready := slices.DeleteFunc(slices.Clone(pods), func(pod corev1.Pod) bool { return !isTableReady(pod) })
	if len(ready) == 0 {
		return "", 0, fmt.Errorf("the table server %s is not ready: see kubectl -n %s describe pods -l app=%[1]s",
			server, namespace)
	}
	if len(ready) > 1 {
		return "", 0, fmt.Errorf("the table server %s has %d ready pods, and each would have other rows: "+
			"set its replicas to 1", server, len(ready))
	}
	port, err = TableAPIPort(ready[0])
	if err != nil {
		return "", 0, fmt.Errorf("the table server %s: %w", server, err)
	}
	return ready[0].Name, port, nil
}

// TableAPIPort returns the port of the web UI and the API in a table server's pod. It fails if the API needs a token.
func TableAPIPort(pod corev1.Pod) (int, error) {
	return parseUIPort(findTableContainer(pod).Args)
}

// parseUIPort returns the port of the web UI, given the arguments of a table server.
func parseUIPort(args []string) (int, error) {
	address := fmt.Sprint(":", access.DefaultPort)
	requiresToken := true
	for i, arg := range args {
		name, value, hasValue := strings.Cut(arg, "=")
		switch {
		case name == "--ui-address" && hasValue:
			address = value
		case name == "--ui-address" && i+1 < len(args):
			address = args[i+1]
		case name == "--ui-token":
			isSet, err := strconv.ParseBool(value)
			requiresToken = isSet || err != nil
		}
	}
	if requiresToken {
		return 0, errors.New("it requires the token in its log: start it with --ui-token=false, " +
			"or forward its port and set --from to the URL with the token")
	}

	_, portText, _ := net.SplitHostPort(address)
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil || port == 0 {
		return 0, fmt.Errorf("its --ui-address %q has no fixed port", address)
	}
	return int(port), nil
}

// findTableContainer returns the table server's container, or an empty one. A service mesh's proxy may come first.
func findTableContainer(pod corev1.Pod) corev1.Container {
	for _, container := range pod.Spec.Containers {
		if slices.Contains(container.Args, "table") {
			return container
		}
	}
	return corev1.Container{}
}

// isTableReady reports whether the table server's container is ready. It ignores other containers, such as proxies.
func isTableReady(pod corev1.Pod) bool {
	for _, status := range pod.Status.ContainerStatuses {
		if status.Name == findTableContainer(pod).Name {
			return status.Ready && pod.DeletionTimestamp == nil
		}
	}
	return false
}
