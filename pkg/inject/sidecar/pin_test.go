/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/test/lib/fixture"
)

func TestPinnedImages(t *testing.T) {
	digest := "@sha256:" + strings.Repeat("1", 64)
	manifest := `{spec: {initContainers: [{name: fetch, image: fetch}], containers: [
  {name: model, image: model, ports: [{containerPort: 8080}]}, {name: cache, image: cache}]}}`
	// Knative Serving has not resolved the tag of the cache.
	revision := fixture.FromYAML[servingv1.Revision](`status: {
  containerStatuses: [{name: model, imageDigest: model` + digest + `}, {name: cache}],
  initContainerStatuses: [{name: fetch, imageDigest: fetch` + digest + `}]}`)
	tags := []string{"model", "cache", "fetch"}
	pinned := []string{"model" + digest, "cache", "fetch" + digest}

	apply := func(old, replacement string) func(*sidecar.Template) *sidecar.Template {
		return func(stored *sidecar.Template) *sidecar.Template {
			template := fixture.FromYAML[sidecar.Template](strings.Replace(manifest, old, replacement, 1))
			template.Annotations = stored.Annotations // A merge keeps them.
			return template
		}
	}
	edit := func(stored *sidecar.Template) *sidecar.Template {
		stored.Spec.Containers[1].Env = []corev1.EnvVar{{Name: "A"}}
		return stored
	}
	for name, test := range map[string]struct {
		submit                     func(stored *sidecar.Template) *sidecar.Template
		want, wantInsideQueueProxy []string
	}{
		"unchanged apply":    {apply("", ""), pinned, pinned},
		"patch of traffic":   {func(stored *sidecar.Template) *sidecar.Template { return stored }, pinned, pinned},
		"changed apply":      {apply("8080", "8000"), tags, tags},
		"edit of the stored": {edit, tags, pinned},
		"changed apply that names the same digest": {
			apply("image: model,", "image: model"+digest+", args: [a],"),
			[]string{"model" + digest, "cache", "fetch"}, []string{"model" + digest, "cache", "fetch"},
		},
	} {
		for _, isInQueueProxy := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				cluster := newTestCluster(t, "agent", nil)
				agent := &sidecar.Agent{
					ContainerOptions:    sidecar.ContainerOptions{Image: "agent"},
					ClusterDefaults:     cluster.config.Agent,
					QueueProxyAvailable: isInQueueProxy,
				}
				desiredAgent := func(*sidecar.Template) *sidecar.Agent { return agent }
				unlogged := fixture.FromYAML[sidecar.Template](manifest)
				stored := sidecar.Admit(cluster.ctx, nil, unlogged, desiredAgent)
				sidecar.PinImages(stored, unlogged, revision)

				spec := sidecar.Admit(cluster.ctx, stored, test.submit(stored.DeepCopy()), desiredAgent).Spec

				want := test.want
				if isInQueueProxy {
					want = test.wantInsideQueueProxy
				}
				got := []string{spec.Containers[0].Image, spec.Containers[1].Image, spec.InitContainers[0].Image}
				if diff := cmp.Diff(want, got); diff != "" {
					t.Errorf("in queue-proxy: %t; unexpected images (-want, +got):\n%s", isInQueueProxy, diff)
				}
			})
		}
	}
}
