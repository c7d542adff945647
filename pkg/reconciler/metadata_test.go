/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	fakekube "k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	fakeserving "knative.dev/serving/pkg/client/clientset/versioned/fake"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/pkg/logger/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/logger/metadata"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/internal/metadatastore"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
	. "github.com/sidenote-dev/sidenote/test/lib/fixture"
)

type attributes = map[string]string

// newMetadataStore returns a store whose writes reach its cache at once. Like the API server, it outlives a restart.
func (c *fakeCluster) newMetadataStore() *metadatastore.Store {
	store := NewMetadataStore()
	kubeClient := new(fakekube.Clientset)
	kubeClient.AddReactor("*", "controllerrevisions", func(action clienttesting.Action) (bool, runtime.Object, error) {
		object := action.(clienttesting.UpdateAction).GetObject().(*appsv1.ControllerRevision)
		c.setResourceVersion(object)
		object.CreationTimestamp = metav1.NewTime(time.Unix(int64(c.resourceVersion), 0))
		return true, object, store.Indexer.Update(object)
	})
	servingClient := new(fakeserving.Clientset)
	servingClient.AddReactor("get", "revisions", c.handleRevisionGet)

	store.KubeClient = kubeClient
	store.ServingClient = servingClient
	return store
}

// assertNewPod checks the attributes that a new pod of a Revision has after its first poll.
func (c *fakeCluster) assertNewPod(serviceName string, generation int, want attributes) {
	c.t.Helper()
	name := revisionName(serviceName, generation)
	containers := c.revisions[name].Spec.Containers
	config, errs := agentconfig.Parse(containers[len(containers)-1].Args)
	c.must(errors.Join(errs...))
	c.assertEqual("attributes of "+name, config.SettingsFor(name, c.pollSettings(serviceName)).Metadata, want)
}

// deployImage gives the bound Knative Service iris a new Revision, and applies patches in the same update.
func (c *fakeCluster) deployImage(image string, patches ...string) {
	c.t.Helper()
	c.patchService("iris", patches...)
	template := NewKnativeService("iris").Spec.Template
	template.Spec.Containers[0].Image = image
	c.submitTemplate("iris", &template)
	c.convergeUntilReady("iris")
}

// routeTo returns a patch that sends all traffic of iris to one Revision.
func routeTo(generation int) string {
	return fmt.Sprintf("spec: {traffic: [{revisionName: %s, percent: 100}]}", revisionName("iris", generation))
}

func TestOlderRevisionOfBoundServiceKeepsItsLastValues(t *testing.T) {
	listing := func(keys string) func(*fakeCluster) {
		return func(c *fakeCluster) { c.patchBinding(bindingName, "spec: {logger: {metadataAnnotations: ["+keys+"]}}") }
	}
	annotating := func(entries string) func(*fakeCluster) {
		return func(c *fakeCluster) { c.patchService("iris", Annotations(entries)) }
	}
	denyingKey := func(pattern string) func(*fakeCluster) {
		return func(c *fakeCluster) { c.config.Logger.DeniedAnnotations = metadata.Denylist{pattern} }
	}

	// Revision 2 is created with team=ai, and ends as the latest one with the values in last.
	last := attributes{"team": "ads", "tier": "gold"}
	tests := []struct {
		name   string
		change func(*fakeCluster)
		want   attributes
		// wantDifferent are the attributes that the status reports.
		wantDifferent string
	}{
		{name: "no change", change: func(*fakeCluster) {}, want: last},
		{name: "new value", change: annotating("team: risk"), want: last, wantDifferent: "team"},
		{name: "annotation removed", change: annotating("team: null"), want: last, wantDifferent: "team"},
		{name: "match removed", change: annotating("a.example/tier: null"), want: last, wantDifferent: "tier"},
		{name: "newly listed", change: listing("team, a.example/*, site"), want: last, wantDifferent: "site"},
		{name: "no longer listed", change: listing("a.example/*"), want: attributes{"tier": "gold"}},
		{name: "pattern no longer listed", change: listing("team, b.example/*"), want: attributes{"team": "ads"}},
		{name: "nothing listed", change: listing(""), want: attributes{}},
		{name: "denied key", change: denyingKey("team"), want: attributes{"tier": "gold"}},
		{name: "denied key of a pattern", change: denyingKey("a.example/tier"), want: attributes{"team": "ads"}},
		{
			name: "denied value",
			change: func(c *fakeCluster) {
				c.config.Logger.DeniedValues, _ = metadata.ParseDeniedValues([]string{"^ads$"})
			},
			want: attributes{"tier": "gold"},
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			c := newClusterWithBoundServices(t, "iris")
			listing("team, a.example/*")(c)
			annotating("team: ads, a.example/tier: gold, site: berlin")(c)
			c.converge()
			c.deployImage("model:v2")

			test.change(c)
			c.restartControllers()
			c.converge()
			c.assertNewPod("iris", 2, test.want)
			c.assertOlderValues(bindingName, "")

			// Roll back.
			c.patchService("iris", routeTo(2))
			c.convergeUntilReady("iris")
			c.assertNewPod("iris", 2, test.want)
			c.assertOlderValues(bindingName, test.wantDifferent)
			c.assertCondition(bindingName, "Ready", "True")
		})
	}
}

// assertOlderValues checks which attributes of an older Revision the status reports. Empty means none.
func (c *fakeCluster) assertOlderValues(objectName, want string) {
	c.t.Helper()
	_, got, _ := strings.Cut(c.getCondition(objectName, v1beta1.MetadataReady).Message, "keeps its own values of: ")
	got, _, _ = strings.Cut(got, ";")
	c.assertEqual("attributes with other values", got, want)
}

func TestOlderRevisionOfInferenceServiceKeepsItsLastValues(t *testing.T) {
	c := newClusterWithReadyISVC(t, Logger("metadataAnnotations: [team]"))
	c.updateISVC(Annotations("team: ads"))
	c.convergeUntilReady(predictorName)
	c.assertRevisionCount(1, predictorName)

	c.updateISVC(Annotations("team: risk"), withModelV2, Predictor("canaryTrafficPercent: 10"))
	c.assertNewPod(predictorName, 1, attributes{"team": "ads"})
	c.restartControllers()
	c.convergeUntilReady(predictorName)
	c.assertNewPod(predictorName, 1, attributes{"team": "ads"})
	c.assertNewPod(predictorName, 2, attributes{"team": "risk"})
	c.assertCondition(isvcName, v1beta1.MetadataReady, "False/OlderValues", revisionName(predictorName, 1), "team")
	c.assertCondition(isvcName, "Ready", "True")

	c.updateISVC(Predictor("canaryTrafficPercent: null"))
	c.convergeUntilReady(predictorName)
	c.assertCondition(isvcName, v1beta1.MetadataReady, "True")
}

func TestUnchangedValuesAreNotStored(t *testing.T) {
	for _, inQueueProxy := range []bool{false, true} {
		c := newFakeCluster(t)
		if inQueueProxy {
			c.setQueueProxyImage(sidenoteQueueProxyImage)
		}
		c.createReadyService("iris", Annotations("team: 'a=$(B) $$'"))
		c.put(NewLoggerBinding(bindingName, rolloutNow))
		c.convergeUntilReady("iris")
		c.deployImage("model:v2")

		template := &c.services["iris"].Spec.Template
		c.assertEqual("injection", sidecar.HasAgent(template), true)
		c.assertEqual("placement in queue-proxy", template.Annotations[bindings.AgentAnnotationKey] != "", inQueueProxy)
		c.assertEqual("stored objects", c.metadataStore.Indexer.ListKeys(), []string{})
	}
}

func TestValuesInArgumentsFollowTheLogger(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	c.deployImage("model:v2", Annotations("team: null"), routeTo(2))
	c.assertNewPod("iris", 2, attributes{"team": "ai"})
	c.assertOlderValues(bindingName, "team")

	c.patchBinding(bindingName, "spec: {logger: {metadataAnnotations: null}}")
	c.assertNewPod("iris", 2, attributes{})
}

func TestStoringMetadataChangesETag(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	c.patchService("iris", Annotations("team: ads"))
	_, etag, _ := c.settingsServer.Lookup(c.ctx, "models/iris", "")
	c.must(c.settingsServer.Reconcile(c.ctx, "models/iris"))

	status, _, _ := c.settingsServer.Lookup(c.ctx, "models/iris", etag)
	c.assertEqual("status", status, http.StatusOK)
}

func TestSettingsCoverFewRevisionsWithoutTraffic(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	for generation := 2; generation <= 30; generation++ {
		c.patchService("iris", Annotations(fmt.Sprintf("team: t%d", generation)))
		c.converge()
		c.deployImage(fmt.Sprintf("model:v%d", generation))
	}
	c.assertEqual("Revisions in the settings", len(c.pollSettings("iris").Older.Metadata), 20)
	c.assertNewPod("iris", 30, attributes{"team": "t30"})

	// The pods start before the status shows their traffic.
	c.patchService("iris", routeTo(2))
	c.assertNewPod("iris", 2, attributes{"team": "t2"})
}
