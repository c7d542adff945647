/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package config

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"
)

// NoPodInfoReason says why a sidecar cannot run in queue-proxy if [LacksPodInfo] is true.
const NoPodInfoReason = "Knative Serving 1.25 and later cannot pass Sidenote's settings to queue-proxy"

// LacksPodInfo reports whether Knative Serving's ConfigMap config-deployment is from a release that no longer mounts a
// pod's annotations into queue-proxy. The feature flag does not tell, because an upgrade leaves it in config-features.
// The result is false if the ConfigMap is nil or states no valid version.
func LacksPodInfo(deploymentConfig *corev1.ConfigMap) bool {
	if deploymentConfig == nil {
		return false
	}
	release, err := version.ParseGeneric(deploymentConfig.Labels["app.kubernetes.io/version"])
	return err == nil && release.AtLeast(version.MajorMinor(1, 25))
}
