//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package controlplane

import (
	"fmt"
	"maps"
	"strings"
	"syscall"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/apiserver"
)

// testOlderRevisionKeepsItsAttributes changes the attributes of a Revision, replaces that Revision, restarts the
// controller, and rolls back. No pod polls in between, as if the Revision were scaled to zero.
func testOlderRevisionKeepsItsAttributes(t *testing.T, tn *tenant) {
	const name = "flux"
	tn.deployWithAgent()
	older := tn.createLatestRevision(name)

	tn.mustKubectl("", "annotate", "--overwrite", "ksvc", name, "team=search")
	tn.loggerFields = "metadataAnnotations: [team], metadata: [{attribute: site, value: berlin}]"
	tn.applyBinding()
	tn.waitForBindingStatus()

	tn.deploy() // Restores team=ai-platform.
	latest := tn.createLatestRevision(name)
	// After a kill, the next controller would wait a minute for the lease.
	controller := tn.cluster.processes[sidenoteController]
	_ = controller.Process.Signal(syscall.SIGTERM)
	_ = controller.Wait()
	traffic := fmt.Sprintf(`{"traffic":[{"revisionName":%q,"percent":100}]}`, older.Name)
	tn.kubectlAsAdmin("", "patch", "ksvc", name, "--subresource=status", "--type=merge", "-p", `{"status":`+traffic+"}")
	tn.cluster.startDeployment(sidenoteController)

	// Judge the first successful poll: a later one must not be needed.
	var got map[string]string
	apiserver.Eventually(t, "a successful poll", func() (err error) {
		got, err = tn.pollAsNewPod(name, older)
		return err
	})
	if want := map[string]string{"team": "search", "site": "berlin"}; !maps.Equal(got, want) {
		t.Errorf("got attributes %v for the older Revision, want %v", got, want)
	}
	apiserver.Eventually(t, "the binding to report the older Revision", func() error {
		condition := tn.waitForBindingStatus().Status.GetCondition(v1beta1.MetadataReady)
		if !condition.IsFalse() || !strings.Contains(condition.Message, older.Name) {
			return fmt.Errorf("got condition %+v", condition)
		}
		return nil
	})

	tn.loggerFields = "metadataAnnotations: [team]"
	tn.applyBinding()
	for revision, team := range map[*servingv1.Revision]string{older: "search", latest: "ai-platform"} {
		apiserver.Eventually(t, revision.Name+" to drop the attribute site", func() error {
			got, err := tn.pollAsNewPod(name, revision)
			if err == nil && !maps.Equal(got, map[string]string{"team": team}) {
				return fmt.Errorf("got attributes %v, want only team=%s", got, team)
			}
			return err
		})
	}

	// ControllerRevisions hold the templates of StatefulSets.
	for _, account := range []string{"controller", "inferenceservice-controller"} {
		client := kubernetes.NewForConfigOrDie(tn.cluster.impersonate(serviceAccountUser(systemNamespace, account)))
		if _, err := client.AppsV1().ControllerRevisions(tn.namespace).List(t.Context(), metav1.ListOptions{}); !isDenied(err) {
			t.Errorf("%s: list ControllerRevisions: got error %v, want the request to be denied", account, err)
		}
	}
}

// createLatestRevision stands in for Knative Serving's controller: it creates the Revision of a service's template,
// and marks the service ready.
func (tn *tenant) createLatestRevision(serviceName string) *servingv1.Revision {
	tn.t.Helper()
	service, err := tn.serviceClient().Get(tn.t.Context(), serviceName, metav1.GetOptions{})
	if err != nil {
		tn.t.Fatalf("get service: %v", err)
	}
	revision := &servingv1.Revision{ObjectMeta: service.Spec.Template.ObjectMeta, Spec: service.Spec.Template.Spec}
	revision.Name = fmt.Sprintf("%s-%05d", serviceName, service.Generation)
	revision, err = tn.cluster.servingClient.ServingV1().Revisions(tn.namespace).
		Create(tn.t.Context(), revision, metav1.CreateOptions{})
	if err != nil {
		tn.t.Fatalf("create Revision: %v", err)
	}
	tn.markServicesReady()
	return revision
}

// pollAsNewPod returns the attributes that a new pod of a Revision has after one poll.
func (tn *tenant) pollAsNewPod(serviceName string, revision *servingv1.Revision) (map[string]string, error) {
	service := &servingv1.Service{ObjectMeta: metav1.ObjectMeta{Name: serviceName}}
	service.Spec.Template.Spec = revision.Spec
	settingsYAML, err := tn.pollSettings(service)
	if err != nil {
		return nil, err
	}

	containers := revision.Spec.Containers
	config, _ := agentconfig.Parse(containers[len(containers)-1].Args)
	store, err := agentconfig.NewSettingsStore(config, tn.namespace+"/"+serviceName)
	if err != nil {
		return nil, err
	}
	_, err = store.Update([]byte(settingsYAML))
	return store.Current().Metadata, err
}
