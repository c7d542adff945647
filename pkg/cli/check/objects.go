/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// This file has the fields of Kubernetes objects that the steps read. The API types themselves would double the time
// that it takes to build the CLI.

// Object is the metadata of any object.
type Object struct {
	metav1.ObjectMeta `json:"metadata"`
}

// Version is the version of the API server.
type Version struct {
	GitVersion string `json:"gitVersion"`
}

// Reference names another object.
type Reference struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Namespace  string `json:"namespace"`
	Name       string `json:"name"`
}

// Destination is a sink or a subscriber as the user wrote it.
type Destination struct {
	Ref *Reference `json:"ref"`
	URI string     `json:"uri"`
}

// Address is a resolved Destination.
type Address struct {
	URL string `json:"url"`
}

// Condition is one condition of an object's status.
type Condition struct {
	Type    string `json:"type"`
	Status  string `json:"status"`
	Reason  string `json:"reason"`
	Message string `json:"message"`
}

// IsTrue reports whether the condition exists and is true.
func (c *Condition) IsTrue() bool { return c != nil && c.Status == "True" }

// IsFalse reports whether the condition exists and is false.
func (c *Condition) IsFalse() bool { return c != nil && c.Status == "False" }

// ObjectStatus is the part that the statuses of most objects have in common.
type ObjectStatus struct {
	ObservedGeneration int64       `json:"observedGeneration"`
	Conditions         []Condition `json:"conditions"`
}

// Condition returns the condition of a type, or nil.
func (s *ObjectStatus) Condition(conditionType string) *Condition {
	return findFunc(s.Conditions, func(c *Condition) bool { return c.Type == conditionType })
}

// ConfigMap is a Kubernetes ConfigMap.
type ConfigMap struct {
	Object
	Data map[string]string `json:"data"`
}

// Deployment is a Kubernetes Deployment.
type Deployment struct {
	Object
	Spec struct {
		Replicas int                   `json:"replicas"`
		Selector *metav1.LabelSelector `json:"selector"`
		Template PodTemplate           `json:"template"`
	} `json:"spec"`
	Status struct {
		ObjectStatus
		ReadyReplicas int `json:"readyReplicas"`
	} `json:"status"`
}

// PodTemplate is the template of a Deployment or a Knative Service.
type PodTemplate struct {
	Object
	Spec PodSpec `json:"spec"`
}

// Pod is a Kubernetes Pod.
type Pod struct {
	Object
	Spec   PodSpec `json:"spec"`
	Status struct {
		ObjectStatus
		Phase                 string            `json:"phase"`
		ContainerStatuses     []ContainerStatus `json:"containerStatuses"`
		InitContainerStatuses []ContainerStatus `json:"initContainerStatuses"`
	} `json:"status"`
}

// IsRunning reports whether the pod has started and is not terminating.
func (p *Pod) IsRunning() bool {
	return p.Status.Phase == "Running" && p.DeletionTimestamp == nil
}

func (p *Pod) isReady() bool {
	return p.Status.Condition("Ready").IsTrue()
}

// hasEnded reports whether the pod has exited or is terminating.
func (p *Pod) hasEnded() bool {
	return p.DeletionTimestamp != nil || p.Status.Phase == "Failed" || p.Status.Phase == "Succeeded"
}

func (p *Pod) template() *PodTemplate {
	return &PodTemplate{Object: p.Object, Spec: p.Spec}
}

// ContainerStatus returns the status of a container or an init container, or nil.
func (p *Pod) ContainerStatus(name string) *ContainerStatus {
	statuses := slices.Concat(p.Status.ContainerStatuses, p.Status.InitContainerStatuses)
	return findFunc(statuses, func(s *ContainerStatus) bool { return s.Name == name })
}

// PodSpec is the spec of a pod or a Revision.
type PodSpec struct {
	Containers     []Container `json:"containers"`
	InitContainers []Container `json:"initContainers"`
	Volumes        []Volume    `json:"volumes"`
}

// Volume is a volume of a pod.
type Volume struct {
	PersistentVolumeClaim struct {
		ClaimName string `json:"claimName"`
	} `json:"persistentVolumeClaim"`
}

// Container returns the container or init container with a name, or nil.
func (s *PodSpec) Container(name string) *Container {
	return findFunc(slices.Concat(s.Containers, s.InitContainers), func(c *Container) bool { return c.Name == name })
}

// resolvePort returns the number of a port, or 0 if no container has that name. As for a Service, an ordinary
// container takes precedence over a native sidecar.
func (s *PodSpec) resolvePort(port intstr.IntOrString) int {
	if port.Type == intstr.Int {
		return port.IntValue()
	}
	for _, container := range slices.Concat(s.Containers, s.InitContainers) {
		if named := findFunc(container.Ports, func(p *ContainerPort) bool { return p.Name == port.StrVal }); named != nil {
			return named.ContainerPort
		}
	}
	return 0
}

// Container is a container of a pod.
type Container struct {
	Name  string   `json:"name"`
	Image string   `json:"image"`
	Args  []string `json:"args"`
	Env   []EnvVar `json:"env"`
	// EnvFrom has an entry for each ConfigMap or Secret that adds variables.
	EnvFrom       []struct{}      `json:"envFrom"`
	Ports         []ContainerPort `json:"ports"`
	RestartPolicy string          `json:"restartPolicy"`
	StartupProbe  *Probe          `json:"startupProbe"`
}

// ContainerPort is a port that a container declares.
type ContainerPort struct {
	Name          string `json:"name"`
	ContainerPort int    `json:"containerPort"`
}

// Probe is a probe of a container.
type Probe struct {
	HTTPGet   *ProbeAction `json:"httpGet"`
	TCPSocket *ProbeAction `json:"tcpSocket"`
}

// ProbeAction is what a probe connects to.
type ProbeAction struct {
	Path string             `json:"path"`
	Port intstr.IntOrString `json:"port"`
}

// ContainerStatus is the state of a container.
type ContainerStatus struct {
	Name         string `json:"name"`
	Ready        bool   `json:"ready"`
	RestartCount int    `json:"restartCount"`
	State        struct {
		Waiting *struct {
			Reason string `json:"reason"`
		} `json:"waiting"`
	} `json:"state"`
}

// isStuck reports whether the container waits for a reason other than a normal start.
func (s *ContainerStatus) isStuck() bool {
	waiting := s.State.Waiting
	return waiting != nil && waiting.Reason != "ContainerCreating" && waiting.Reason != "PodInitializing"
}

// findFunc returns the first item that matches, or nil.
func findFunc[T any](items []T, matches func(*T) bool) *T {
	for i := range items {
		if matches(&items[i]) {
			return &items[i]
		}
	}
	return nil
}
