/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// addTerminating records a sidecar if its pod has been deleted, and it has not exited yet.
func (m *Model) addTerminating(agent *Agent) {
	pod := agent.Pod
	if pod.DeletionTimestamp == nil || pod.Status.Phase != corev1.PodRunning {
		return
	}
	status := findContainerStatus(pod, agent.Container)
	hasExited := status != nil && status.State.Terminated != nil
	if hasContainer(&pod.Spec, agent.Container) && !hasExited {
		m.terminating = append(m.terminating, agent)
	}
}

// senders returns the sidecars that deliver the model's events. Of the terminating ones, it omits those that have not
// answered, because they can exit at any time.
func (m *Model) senders() []*Agent {
	answered := slices.DeleteFunc(slices.Clone(m.terminating), func(agent *Agent) bool { return agent.Status == nil })
	return slices.Concat(m.Agents, answered)
}

// describeDeadlines returns a result for each terminating pod that holds events.
func describeDeadlines(s *Snapshot, m *Model) (results []Result) {
	for _, agent := range m.terminating {
		if agent.Status == nil || agent.Status.Pending() == 0 {
			continue
		}
		// The deletion timestamp is the end of the grace period, at which the kubelet kills the pod.
		deadline := agent.Pod.DeletionTimestamp.Time
		result := infof("pod %s is terminating with %s pending; its deadline is %s UTC, in %s", agent.Pod.Name,
			strutil.Count(agent.Status.Pending(), "event"), deadline.UTC().Format(time.TimeOnly),
			formatAge(deadline.Sub(s.Time)))
		if findDeliveryProblem(s, m, agent) != nil {
			result.Status = Warning
			result = result.withRemedy("Repair the delivery now. When the pod ends, its log says what was lost:\n%s -f",
				agent.logCommand())
		}
		results = append(results, result)
	}
	return results
}
