/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// A proxy in front of the API server may not keep the objects of a namespace together.
func TestSplitOfUnsortedObjects(t *testing.T) {
	var survey Survey
	for _, key := range []string{"a/1", "a/2", "b/3", "a/4", "b/5"} {
		var pod corev1.Pod
		pod.Namespace, pod.Name, _ = strings.Cut(key, "/")
		survey.Pods.Items = append(survey.Pods.Items, pod)
	}

	var got []string
	for _, s := range survey.Split() {
		for _, pod := range s.Pods.Items {
			got = append(got, s.Namespace+"/"+pod.Name)
		}
	}
	if want := []string{"a/1", "a/2", "a/4", "b/3", "b/5"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
