/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"strings"
	"testing"

	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	. "github.com/sidenote-dev/sidenote/test/lib/fixture"
)

func TestInferenceServiceKeepsItsDigest(t *testing.T) {
	const tag = "model:latest"
	digest := "model@sha256:" + strings.Repeat("1", 64)
	enableLogger := Predictor("logger: {}")
	setImage := func(image string) func(*fakeCluster) {
		return func(c *fakeCluster) {
			service := c.services[predictorName].DeepCopy()
			service.Spec.Template.Spec.Containers[0].Image = image
			c.putService(service)
		}
	}
	update := func(patch string) func(*fakeCluster) {
		return func(c *fakeCluster) { c.updateISVC(patch) }
	}

	for name, test := range map[string]struct {
		isUnresolved bool
		// next follows the Revision that adds the sidecar. It may be nil.
		next          func(*fakeCluster)
		wantImage     string
		wantRevisions int
	}{
		"logger is enabled":   {wantImage: digest, wantRevisions: 2},
		"tag is not resolved": {isUnresolved: true, wantImage: tag, wantRevisions: 2},
		"logger changes":      {next: update(Logger("mode: request")), wantImage: digest, wantRevisions: 2},
		"sidecar is replaced before Knative has seen the first": {
			next: update(Logger("resources: {limits: {memory: 1Gi}}")), wantImage: digest, wantRevisions: 3,
		},
		"owner changes the model": {next: update(Predictor("timeout: 7")), wantImage: tag, wantRevisions: 3},
		"another client changes the image": {
			next: setImage("other@sha256:" + strings.Repeat("2", 64)), wantImage: tag, wantRevisions: 4,
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterWithReadyISVC(t, Model("image: '"+tag+"'"), withoutLogger)
			if revision := c.revisions[revisionName(predictorName, 1)]; !test.isUnresolved {
				status := servingv1.ContainerStatus{Name: revision.Spec.Containers[0].Name, ImageDigest: digest}
				revision.Status.ContainerStatuses = []servingv1.ContainerStatus{status}
			}

			c.updateISVC(enableLogger)
			if test.next != nil {
				test.next(c)
			}
			c.convergeUntilReady(predictorName)

			c.assertEqual("image", c.predictorTemplate().Spec.Containers[0].Image, test.wantImage)
			c.assertRevisionCount(test.wantRevisions, predictorName)
		})
	}
}
