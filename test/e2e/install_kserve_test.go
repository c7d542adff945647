//go:build e2e && kserve

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/freeport"
)

func TestKServePage(t *testing.T) {
	runKServePage(t, kservePage+"#with-knative")
}

// TestKServePageOnKubeflow follows the steps for Kubeflow. The cluster has neither Kubeflow nor Istio, so a namespace
// with a profile's Pod Security level stands for the profile.
func TestKServePageOnKubeflow(t *testing.T) {
	const (
		createNamespace = "   kubectl create namespace team-a\n"
		labelProfile    = "   kubectl label namespace team-a pod-security.kubernetes.io/enforce=baseline\n"
		reference       = "3. Deploy the sample model of the section above"
	)
	_, deployModel, _ := strings.Cut(readSection(t, kservePage+"#without-knative"), "\n3. ")
	deployModel, _, _ = strings.Cut(deployModel, "\n4. ")
	deployModel = replaceEach(t, deployModel, ", serving.kserve.io/deploymentMode: Standard", "")

	address, err := freeport.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		t.Fatal(err)
	}
	runKServePage(t, kservePage+"#on-kubeflow", append(withoutCheckSteps(t, kservePage, "broker", "trigger"),
		createNamespace, createNamespace+labelProfile, reference, deployModel, "8000", port)...)
}

// runKServePage takes steps that replace the image of KServe's agent, and restores the image after the test. That is
// cluster-wide configuration, so the test must not run in parallel.
func runKServePage(t *testing.T, link string, replacements ...string) {
	t.Helper()
	cluster := &testNamespace{t: t}
	cluster.preserveConfig(kserveNamespace, "inferenceservice-config", "agent")
	shell := newCheckoutShell(t)
	_, image := kserveImages(t)
	shell.mustRun("echo " + image + " >>images.txt")
	shell.follow(link, replacements...)
}

var buildKServeImages = sync.OnceValues(func() (string, error) {
	return runCommand("", "bash", "-ec", `
		source hack/environment.sh
		base=$(build_kserve_base)
		echo "$base"
		KSERVE_IMAGE=$base VERSION=devel hack/release/kserve-image.sh`)
})

// kserveImages returns the image of KServe's own agent, and Sidenote's image on top of it.
func kserveImages(t *testing.T) (theirs, ours string) {
	t.Helper()
	output, err := buildKServeImages()
	if err != nil {
		t.Fatal(err)
	}
	theirs, ours, _ = strings.Cut(strings.TrimSpace(output), "\n")
	return theirs, ours
}
