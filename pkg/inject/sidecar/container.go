/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

const (
	tokensMountPath = "/var/run/sidenote/tokens"
	spoolMountPath  = agentconfig.InjectedSpoolDir
	keyMountPath    = "/var/run/sidenote/pseudonyms"

	tokensVolumeName = v1beta1.ReservedNamePrefix + "tokens"
	spoolVolumeName  = v1beta1.ReservedNamePrefix + "spool"
	keyVolumeName    = v1beta1.ReservedNamePrefix + "pseudonym-key"

	// tokenLifetimeSeconds is the Kubernetes default. The kubelet rotates a token at 80% of its lifetime.
	tokenLifetimeSeconds = 3600

	// nonRootUID is the user of the agent's image.
	nonRootUID = 65532

	// portEnvName is the environment variable that holds the port that a model must listen on. Knative Serving sets it
	// on the container that declares a port, and rejects that container if the user has set the variable.
	portEnvName = "PORT"
)

// logStorageAllowance is the ephemeral storage reserved for the agent's container logs, in addition to the spool. By
// default, the kubelet keeps five log files of 10 MiB each.
var logStorageAllowance = resource.MustParse("64Mi")

// ServingContainer returns the container that receives the traffic, and its port. As in Knative Serving, that is the
// container that declares a port or else the only container, and the port number defaults to v1beta1.DefaultPort.
// The container is nil if there is no such container.
func ServingContainer(containers []corev1.Container) (model *corev1.Container, port corev1.ContainerPort) {
	i := slices.IndexFunc(containers, func(c corev1.Container) bool { return len(c.Ports) > 0 })
	switch {
	case i >= 0:
		model = &containers[i]
		port = model.Ports[0]
	case len(containers) == 1:
		model = &containers[0]
	}
	port.ContainerPort = cmp.Or(port.ContainerPort, v1beta1.DefaultPort)
	return model, port
}

// addContainer adds the agent container to pod and makes it the serving container, with the model behind it. It does
// nothing if the pod has no serving container.
func (a *Agent) addContainer(pod *corev1.PodSpec) {
	model, modelPort := ServingContainer(pod.Containers)
	if model == nil {
		return
	}

	undeclarePort(model, modelPort)
	resolveProbePorts(pod.Containers, model, modelPort)
	readinessProbe, startupProbe := moveProbes(model, modelPort, a.MultiContainerProbing)

	agentConfig, _ := a.effectiveConfig(pod.Containers) // CheckInjectable reports the error.
	// The CPU request, rounded up, is the agent's lowest number of threads. GOMAXPROCS would fix that number.
	requestedCores := strconv.FormatInt(max(1, agentConfig.Resources.Requests.Cpu().Value()), 10)
	container := corev1.Container{
		Name:                     v1beta1.AgentContainerName,
		Image:                    a.Image,
		Env:                      []corev1.EnvVar{{Name: "SIDENOTE_CPU_REQUEST", Value: requestedCores}},
		Ports:                    []corev1.ContainerPort{{Name: modelPort.Name, ContainerPort: v1beta1.AgentPort}},
		Resources:                *agentConfig.Resources.DeepCopy(),
		SecurityContext:          restrictedSecurityContext(pod.SecurityContext),
		ReadinessProbe:           readinessProbe,
		StartupProbe:             startupProbe,
		TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
	}

	flags := a.baseFlags()
	flags.Injected = true
	// Listen on all interfaces, not only on loopback. A PodMonitor scrapes the model at the pod IP and the port named
	// user-port. Knative gives that name to the port of the serving container, which is now the agent.
	flags.Listen = ""
	modelAddress := net.JoinHostPort("127.0.0.1", strconv.Itoa(int(modelPort.ContainerPort)))
	flags.Target = &url.URL{Scheme: "http", Host: modelAddress}
	flags.ProbePath = forwardedProbePath(readinessProbe)
	if tokens := a.tokenProjections(); len(tokens) > 0 {
		projected := &corev1.ProjectedVolumeSource{Sources: tokens}
		mount(pod, &container, tokensVolumeName, tokensMountPath, corev1.VolumeSource{Projected: projected})
		flags.TokenDir = tokensMountPath
	}
	if a.MountsPseudonymKey {
		// It is optional, so that a missing Secret stops no model. The kubelet adds the file once the Secret exists.
		secret := &corev1.SecretVolumeSource{SecretName: agentconfig.PseudonymSecretName, Optional: new(true)}
		mount(pod, &container, keyVolumeName, keyMountPath, corev1.VolumeSource{Secret: secret})
		flags.PseudonymKeyFile = keyMountPath + "/" + agentconfig.PseudonymSecretKey
	}
	if a.Spool != nil && a.Spool.SizeLimit != nil {
		emptyDir := &corev1.EmptyDirVolumeSource{SizeLimit: new(a.Spool.SizeLimit.DeepCopy())}
		mount(pod, &container, spoolVolumeName, spoolMountPath, corev1.VolumeSource{EmptyDir: emptyDir})
		reserveEphemeralStorage(pod, &container, *a.Spool.SizeLimit)
		flags.SpoolDir = spoolMountPath
		// Leave a quarter for filesystem overhead, which also counts toward the volume's size limit.
		flags.SpoolBytes = a.Spool.SizeLimit.Value() / 4 * 3
	}
	container.Args = escapeArgs(flags.Args())

	// Append the agent last. Validation errors refer to containers by index, so the user's containers must keep their
	// indexes.
	pod.Containers = append(pod.Containers, container)
}

// baseFlags returns the part of the agent's command line that is the same in a container and in queue-proxy.
func (a *Agent) baseFlags() agentconfig.Config {
	flags := agentconfig.Default()
	flags.Settings = a.Settings
	flags.SettingsURL = a.SettingsURL
	flags.SettingsRoot = a.SettingsRoot
	return flags
}

// escapeArgs doubles each dollar sign, so that the kubelet does not expand "$(NAME)" in the arguments.
func escapeArgs(args []string) []string {
	var result []string
	for _, arg := range args {
		result = append(result, strings.ReplaceAll(arg, "$", "$$"))
	}
	return result
}

// effectiveConfig returns the cluster's agent configuration with the logger's resources applied and then adjusted to
// the namespace's LimitRanges. If the adjusted resources are too small for an agent, it returns the unadjusted
// configuration together with an error. userContainers are the containers of the pod without the agent.
func (a *Agent) effectiveConfig(userContainers []corev1.Container) (*config.Agent, error) {
	requestedConfig, err := a.ClusterDefaults.WithResources(a.Resources)
	if err != nil {
		// The logger bypassed the validating webhook. Use the cluster defaults.
		requestedConfig = a.ClusterDefaults
	}

	if a.Limits.restrictsMemoryLimit(userContainers, requestedConfig.Resources) {
		requestedConfig = requestedConfig.WithSmallMemoryLimit()
	}

	adjustedConfig, err := requestedConfig.WithResources(a.Limits.limitRangeOverrides(requestedConfig.Resources))
	if err != nil {
		return requestedConfig, fmt.Errorf("a LimitRange in the namespace is too restrictive for the sidecar: %s",
			singleLine(err.Error()))
	}
	return adjustedConfig, nil
}

// undeclarePort removes the model's port declaration, so that Knative Serving routes traffic to the agent instead.
// Serving then no longer sets $PORT on the model, so undeclarePort sets it.
func undeclarePort(model *corev1.Container, port corev1.ContainerPort) {
	model.Ports = nil
	if !hasPortEnv(model) {
		model.Env = append(model.Env, corev1.EnvVar{Name: portEnvName, Value: strconv.Itoa(int(port.ContainerPort))})
	}
}

func hasPortEnv(container *corev1.Container) bool {
	return slices.ContainsFunc(container.Env, isPortEnv)
}

func isPortEnv(env corev1.EnvVar) bool {
	return env.Name == portEnvName
}

// restrictedSecurityContext satisfies the "restricted" Pod Security Standard, regardless of the user's containers. It
// normally sets no UID, because OpenShift rejects UIDs outside the namespace's range. It sets one only if the pod has
// runAsUser: 0. The agent would inherit that UID, and the kubelet does not start a runAsNonRoot container as root. pod
// may be nil.
func restrictedSecurityContext(pod *corev1.PodSecurityContext) *corev1.SecurityContext {
	var runAsUser *int64
	if pod != nil && pod.RunAsUser != nil && *pod.RunAsUser == 0 {
		runAsUser = new(int64(nonRootUID))
	}
	return &corev1.SecurityContext{
		RunAsUser:                runAsUser,
		AllowPrivilegeEscalation: new(false),
		ReadOnlyRootFilesystem:   new(true),
		RunAsNonRoot:             new(true),
		Capabilities:             &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
		SeccompProfile:           &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
	}
}

// tokenProjections returns a projected service account token for each sink that has an OIDC audience.
func (a *Agent) tokenProjections() []corev1.VolumeProjection {
	var projections []corev1.VolumeProjection
	if a.Audience != "" {
		projections = append(projections, tokenProjection(agentconfig.TokenFile, a.Audience))
	}
	if a.DeadLetterAudience != "" {
		projections = append(projections, tokenProjection(agentconfig.DeadLetterTokenFile, a.DeadLetterAudience))
	}
	return projections
}

func tokenProjection(path, audience string) corev1.VolumeProjection {
	return corev1.VolumeProjection{
		ServiceAccountToken: &corev1.ServiceAccountTokenProjection{
			Audience:          audience,
			ExpirationSeconds: new(int64(tokenLifetimeSeconds)),
			Path:              path,
		},
	}
}

// mount adds a volume to the pod and to the agent, which can write only to an emptyDir.
func mount(pod *corev1.PodSpec, agent *corev1.Container, name, path string, source corev1.VolumeSource) {
	pod.Volumes = append(pod.Volumes, corev1.Volume{Name: name, VolumeSource: source})
	volumeMount := corev1.VolumeMount{Name: name, MountPath: path, ReadOnly: source.EmptyDir == nil}
	agent.VolumeMounts = append(agent.VolumeMounts, volumeMount)
}

func isAgentVolume(volume corev1.Volume) bool {
	return volume.Name == tokensVolumeName || volume.Name == spoolVolumeName || volume.Name == keyVolumeName
}

// reserveEphemeralStorage raises the agent's ephemeral-storage request and limit to cover the spool, if any container
// has such a limit. The kubelet sums the limits of the containers that have one, and evicts the pod if its total
// usage, including emptyDir volumes, exceeds the sum.
func reserveEphemeralStorage(pod *corev1.PodSpec, agent *corev1.Container, spoolSize resource.Quantity) {
	if !hasEphemeralStorageLimit(*agent) && !slices.ContainsFunc(pod.Containers, hasEphemeralStorageLimit) {
		return
	}

	minStorage := spoolSize.DeepCopy()
	minStorage.Add(logStorageAllowance)
	agent.Resources.Requests = raiseEphemeralStorage(agent.Resources.Requests, minStorage)
	agent.Resources.Limits = raiseEphemeralStorage(agent.Resources.Limits, minStorage)
}

func hasEphemeralStorageLimit(container corev1.Container) bool {
	_, found := container.Resources.Limits[corev1.ResourceEphemeralStorage]
	return found
}

// raiseEphemeralStorage sets ephemeral-storage in list to at least minStorage, and returns the list.
func raiseEphemeralStorage(list corev1.ResourceList, minStorage resource.Quantity) corev1.ResourceList {
	if list == nil {
		list = make(corev1.ResourceList, 1)
	}
	if current := list[corev1.ResourceEphemeralStorage]; current.Cmp(minStorage) < 0 {
		list[corev1.ResourceEphemeralStorage] = minStorage
	}
	return list
}
