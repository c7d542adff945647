/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar_test

import (
	"fmt"
	"math/rand/v2"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	servingconfig "knative.dev/serving/pkg/apis/config"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// generator produces realistic random Knative Services, loggers and feature flags. Its output depends only on the seed.
type generator struct {
	*rand.Rand
}

func newGenerator(seed uint64) generator {
	return generator{Rand: rand.New(rand.NewPCG(seed, 1))}
}

// oneIn returns true with probability 1/n.
func (g generator) oneIn(n int) bool {
	return g.IntN(n) == 0
}

// pick returns one of the choices at random.
func pick[T any](g generator, choices ...T) T {
	return choices[g.IntN(len(choices))]
}

// service returns a Knative Service without defaults.
func (g generator) service() *servingv1.Service {
	service := &servingv1.Service{
		ObjectMeta: metav1.ObjectMeta{
			Name:        "iris",
			Namespace:   testNamespace,
			Annotations: map[string]string{"team": "a", "owner": "b"},
		},
	}
	if g.oneIn(3) {
		service.Labels = map[string]string{
			"serving.kserve.io/inferenceservice": "iris",
			"component":                          pick(g, "predictor", "transformer", "other"),
		}
	}

	template := &service.Spec.Template
	template.ObjectMeta = g.templateMetadata()
	if g.oneIn(3) {
		template.Spec.TimeoutSeconds = new(int64(60))
	}
	if g.oneIn(3) {
		template.Spec.ContainerConcurrency = new(int64(4))
	}
	template.Spec.PodSpec = g.podSpec()
	return service
}

func (g generator) templateMetadata() metav1.ObjectMeta {
	var meta metav1.ObjectMeta
	if g.oneIn(2) {
		meta.Annotations = map[string]string{"autoscaling.knative.dev/min-scale": "1", "team": "t"}
	}
	if g.oneIn(2) {
		metav1.SetMetaDataAnnotation(&meta, bindings.WithoutProbesAnnotationKey, "true")
	}
	if g.oneIn(6) {
		metav1.SetMetaDataAnnotation(&meta, servingconfig.QueueProxyPodInfoFeatureKey, pick(g, "disabled", "Enabled"))
	}
	if g.oneIn(3) {
		meta.Labels = map[string]string{"app": "iris"}
	}
	if g.oneIn(8) {
		meta.Name = "iris-v1"
	}
	return meta
}

func (g generator) podSpec() corev1.PodSpec {
	var pod corev1.PodSpec

	containerCount := pick(g, 1, 1, 2, 3)
	modelIndex := g.IntN(containerCount)
	names := []string{pick(g, "", "model", "kserve-container"), pick(g, "", "side"), "other"}
	for i := range containerCount {
		pod.Containers = append(pod.Containers, g.container(names[i], i == modelIndex, containerCount > 1))
	}

	for i := range g.IntN(3) {
		name := fmt.Sprintf("v%d", i)
		pod.Volumes = append(pod.Volumes, corev1.Volume{Name: name, VolumeSource: g.volumeSource()})
		mount := corev1.VolumeMount{Name: name, MountPath: "/mnt/" + name}
		container := &pod.Containers[g.IntN(containerCount)]
		container.VolumeMounts = append(container.VolumeMounts, mount)
	}

	if g.oneIn(6) {
		pod.ServiceAccountName = "robot"
	}
	if g.oneIn(6) {
		pod.ImagePullSecrets = []corev1.LocalObjectReference{{Name: "pull"}}
	}
	return pod
}

func (g generator) volumeSource() corev1.VolumeSource {
	configMapRef := corev1.LocalObjectReference{Name: "c"}
	return pick(g,
		corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}},
		corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: "s"}},
		corev1.VolumeSource{ConfigMap: &corev1.ConfigMapVolumeSource{LocalObjectReference: configMapRef}},
	)
}

func (g generator) container(name string, isModel, isMultiContainer bool) corev1.Container {
	container := corev1.Container{Name: name, Image: "registry.example/model:v1"}
	if g.oneIn(2) {
		container.Env = append(container.Env, corev1.EnvVar{Name: "A", Value: "$(B)"})
	}
	if !isModel && g.oneIn(3) {
		container.Env = append(container.Env, corev1.EnvVar{Name: "PORT", Value: "8080"})
	}
	if g.oneIn(2) {
		container.Args = []string{"--model=iris", "--port=$(PORT)"}
	}
	if g.oneIn(3) {
		container.Command = []string{"/serve"}
	}

	container.Resources = g.resources()
	if g.oneIn(4) {
		container.SecurityContext = &corev1.SecurityContext{RunAsNonRoot: new(true), RunAsUser: new(int64(1000))}
	}

	// The model must declare a port unless it is the only container.
	var portName string
	if isModel && (isMultiContainer || g.oneIn(2)) {
		portName = pick(g, "", "h2c", "http1")
		port := corev1.ContainerPort{Name: portName, ContainerPort: pick[int32](g, 0, 8080, 9000)}
		if g.oneIn(3) {
			port.Protocol = corev1.ProtocolTCP
		}
		container.Ports = []corev1.ContainerPort{port}
	}

	if g.oneIn(2) {
		container.ReadinessProbe = g.probe(portName, isModel)
	}
	if g.oneIn(3) {
		container.LivenessProbe = g.probe(portName, isModel)
		container.LivenessProbe.SuccessThreshold = 0
	}
	if g.oneIn(4) {
		container.StartupProbe = g.probe(portName, isModel)
		container.StartupProbe.SuccessThreshold = 0
	}
	return container
}

func (g generator) resources() corev1.ResourceRequirements {
	var resources corev1.ResourceRequirements
	if g.oneIn(2) {
		resources.Limits = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse(pick(g, "1", "1000m"))}
	}
	if g.oneIn(5) {
		resources.Requests = corev1.ResourceList{corev1.ResourceEphemeralStorage: resource.MustParse("1Gi")}
		resources.Limits = corev1.ResourceList{corev1.ResourceEphemeralStorage: resource.MustParse("1Gi")}
	}
	return resources
}

func (g generator) probe(portName string, isModel bool) *corev1.Probe {
	probe := &corev1.Probe{
		PeriodSeconds:    pick[int32](g, 0, 5),
		FailureThreshold: pick[int32](g, 0, 4),
		SuccessThreshold: pick[int32](g, 0, 1),
	}

	port := intstr.FromInt32(8080)
	if isModel {
		ports := []intstr.IntOrString{{}, intstr.FromInt32(8080), intstr.FromString("8080")}
		if portName != "" {
			ports = append(ports, intstr.FromString(portName))
		}
		port = pick(g, ports...)
	}

	switch pick(g, "httpGet", "tcpSocket", "grpc", "exec", "no handler") {
	case "httpGet":
		probe.HTTPGet = &corev1.HTTPGetAction{Path: "/ready", Port: port, Scheme: pick(g, "", corev1.URISchemeHTTP)}
	case "tcpSocket":
		probe.TCPSocket = &corev1.TCPSocketAction{Port: port}
	case "grpc":
		probe.GRPC = &corev1.GRPCAction{Port: pick[int32](g, 8080, 8080, 0)}
		if g.oneIn(2) {
			probe.GRPC.Service = new("model")
		}
	case "exec":
		probe.Exec = &corev1.ExecAction{Command: []string{"true"}}
	}
	return probe
}

// loggedService returns a LoggedService for service, with a random logger and sink.
func (g generator) loggedService(service *servingv1.Service) sidecar.LoggedService {
	logger := &v1beta1.LoggerSpec{
		EventSpec: loggerspec.EventSpec{Mode: pick(g, agentconfig.ModeAll, agentconfig.ModeRequest)},
	}
	if g.oneIn(2) {
		logger.MetadataAnnotations = []string{"team", "owner"}
	}
	if g.oneIn(3) {
		logger.Spool = &v1beta1.SpoolSpec{SizeLimit: new(resource.MustParse("64Mi"))}
	}
	if g.oneIn(3) {
		logger.Sink = &duckv1.Destination{URI: apis.HTTP("sink.example")}
	}

	loggedService := newLoggedService(service, logger)
	switch pick(g, "unresolved sink", "sink with audience", "plain sink") {
	case "unresolved sink":
		loggedService.Sink = nil
	case "sink with audience":
		loggedService.Sink.Audience = new("broker")
	}
	return loggedService
}

// features returns the Knative Serving feature flags that affect injection.
func (g generator) features() map[string]string {
	return map[string]string{
		podInfoFeature:            pick(g, "disabled", "allowed"),
		"multi-container-probing": pick(g, "enabled", "disabled"),
		"secure-pod-defaults":     pick(g, "disabled", "enabled"),
	}
}
