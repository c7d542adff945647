//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package controlplane

import (
	"context"
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/system"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingclientset "knative.dev/serving/pkg/client/clientset/versioned"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/test/lib/apiserver"
	"github.com/sidenote-dev/sidenote/test/lib/fixture"
)

var measureList = flag.Bool("measure-list", false, "run TestListSpeed, which needs an idle machine")

// TestListSpeed compares "sidenote list -A" with a "kubectl get -A" of each resource that it lists. Each Knative Service
// has the sidecar, one Revision and one pod.
func TestListSpeed(t *testing.T) {
	if !*measureList {
		t.Skip("run make bench SUITE=list")
	}
	const namespaces, servicesEach, rounds = 10, 100, 7
	cli := filepath.Join(t.TempDir(), "sidenote")
	if output, err := exec.Command("go", "build", "-o", cli, repoRoot+"/cmd/sidenote").CombinedOutput(); err != nil {
		t.Fatalf("build the CLI: %v: %s", err, output)
	}

	t.Setenv(system.NamespaceEnvKey, systemNamespace)
	server := apiserver.Start(t)
	serving := apiserver.ModuleDir(t, "knative.dev/serving") + "/config/core/300-resources/"
	server.CreateObjects(t, nil, serving+"service.yaml", serving+"revision.yaml", repoRoot+"/config/300-*binding.yaml",
		repoRoot+"/config/100-namespace.yaml", repoRoot+"/config/400-config-logger.yaml")
	c := &testCluster{
		t:               t,
		server:          server,
		adminKubeconfig: server.WriteKubeconfig(t, clusterAdmin),
		kubeClient:      kubernetes.NewForConfigOrDie(server.Config),
		servingClient:   servingclientset.NewForConfigOrDie(server.Config),
	}
	apiserver.Eventually(t, "the CRDs", func() error {
		return c.runKubectl(t, clusterAdmin, metav1.NamespaceDefault, `
apiVersion: bindings.sidenote.dev/v1beta1
kind: ClusterLoggerBinding
metadata: {name: company}
spec: {logger: {metadataAnnotations: [team]}}
`, "apply", "-f", "-")
	})
	if err := c.runKubectl(t, clusterAdmin, metav1.NamespaceDefault, "", "patch", "clusterloggerbinding", "company",
		"--subresource=status", "--type=merge", "-p", "status: {observedGeneration: 1}"); err != nil {
		t.Fatal(err)
	}
	for i := range namespaces {
		namespace := fixture.FromYAML[corev1.Namespace](
			fmt.Sprintf(`metadata: {name: team-%d, labels: {bindings.sidenote.dev/include: "true"}}`, i))
		if _, err := c.kubeClient.CoreV1().Namespaces().Create(t.Context(), namespace, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		c.createDefaultServiceAccount(t, namespace.Name)
		for j := range servicesEach {
			if err := c.createRunningService(t.Context(), namespace.Name, fmt.Sprintf("model-%d", j)); err != nil {
				t.Fatal(err)
			}
		}
	}

	timeCommand := func(program string, args ...string) (time.Duration, string) {
		start := time.Now()
		output, err := exec.Command(program, append(args, "-A", "--kubeconfig", c.adminKubeconfig)...).Output()
		if err != nil {
			t.Fatalf("%s %v: %v", program, args, err)
		}
		return time.Since(start), string(output)
	}
	// The rounds alternate, so that both see the same load.
	var listTimes, kubectlTimes []time.Duration
	for range rounds {
		listTime, list := timeCommand(cli, "list")
		if got := strings.Count(list, " yes      ClusterLoggerBinding company"); got != namespaces*servicesEach {
			t.Fatalf("got %d logged models in: %.1000s", got, list)
		}
		var kubectlTime time.Duration
		for _, resource := range []string{
			"namespaces", "configmaps", "clusterloggerbindings", "loggerbindings", "ksvc", "revisions", "pods",
			"deployments", "statefulsets", "services",
		} {
			duration, _ := timeCommand(apiserver.BinaryPath(t, "kubectl"), "get", resource)
			kubectlTime += duration
		}
		listTimes, kubectlTimes = append(listTimes, listTime), append(kubectlTimes, kubectlTime)
	}
	median := func(name string, times []time.Duration) time.Duration {
		slices.Sort(times)
		t.Logf("%s: median %v, from %v to %v", name, times[rounds/2], times[0], times[rounds-1])
		return times[rounds/2]
	}
	if median("sidenote list", listTimes) > 2*median("kubectl get", kubectlTimes) {
		t.Error("sidenote list takes more than twice as long as kubectl get")
	}
}

// createRunningService stands in for the webhook and for Knative's controllers.
func (c *testCluster) createRunningService(ctx context.Context, namespace, name string) error {
	revisionName := name + "-00001"
	service := fixture.FromYAML[servingv1.Service](
		"metadata: {name: "+name+", annotations: {team: risk}}",
		"spec: {template: {spec: {containers: [{name: model, image: ko.local/model}]}}}")
	logged := sidecar.LoggedService{
		Namespace:       namespace,
		Service:         name,
		SettingsService: "controller",
		Logger:          new(v1beta1.LoggerSpec),
		Sink:            fixture.FromYAML[duckv1.Addressable]("url: http://broker-ingress.knative-eventing/" + namespace + "/default"),
	}
	agent := logged.DesiredAgent(ctx, config.FromContextOrDefaults(ctx))
	agent.Image = "ko.local/agent"
	template := sidecar.Inject(&service.Spec.Template, agent)
	service.Spec.Template = *template

	client := c.servingClient.ServingV1()
	service, err := client.Services(namespace).Create(ctx, service, metav1.CreateOptions{})
	if err != nil {
		return err
	}
	service.Status.Traffic = []servingv1.TrafficTarget{
		{RevisionName: revisionName, Percent: new(int64(100)), LatestRevision: new(true)},
	}
	if _, err := client.Services(namespace).UpdateStatus(ctx, service, metav1.UpdateOptions{}); err != nil {
		return err
	}
	meta := metav1.ObjectMeta{
		Name:        revisionName,
		Labels:      map[string]string{"serving.knative.dev/revision": revisionName},
		Annotations: template.Annotations,
	}
	revision := &servingv1.Revision{ObjectMeta: meta, Spec: template.Spec}
	if _, err := client.Revisions(namespace).Create(ctx, revision, metav1.CreateOptions{}); err != nil {
		return err
	}
	pod := &corev1.Pod{ObjectMeta: meta, Spec: template.Spec.PodSpec}
	for i := range pod.Spec.Containers {
		pod.Spec.Containers[i].ReadinessProbe = nil // Knative moves it to queue-proxy, and it may lack a port.
	}
	_, err = c.kubeClient.CoreV1().Pods(namespace).Create(ctx, pod, metav1.CreateOptions{})
	return err
}
