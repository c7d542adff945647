/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"errors"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/intstr"
	"knative.dev/pkg/ptr"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
)

const (
	tokensDirectory = "/var/run/sidenote/tokens"
	spoolDirectory  = "/var/lib/sidenote/spool"

	tokensVolume = v1beta1.ReservedNamePrefix + "tokens"
	spoolVolume  = v1beta1.ReservedNamePrefix + "spool"

	// tokenLifetimeSeconds is Kubernetes' own default. The kubelet renews the file at four fifths of it.
	tokenLifetimeSeconds = 3600

	// portVariable has the port that a model listens on. Serving sets it on the container that declares a
	// port, and lets no such container set it.
	portVariable = "PORT"
)

func isOwnVolume(v corev1.Volume) bool { return v.Name == tokensVolume || v.Name == spoolVolume }

// attach adds the agent's container. It comes last, so that every other container keeps its index, by which
// errors name it.
func (a *Agent) attach(pod *corev1.PodSpec) {
	model, port := ServingContainer(pod.Containers)
	if model == nil {
		return
	}
	resources, _ := a.sized()
	agent := corev1.Container{
		Name:                     v1beta1.AgentContainerName,
		Image:                    a.Image,
		Env:                      environment(resources),
		Ports:                    []corev1.ContainerPort{{Name: port.Name, ContainerPort: v1beta1.AgentPort}},
		Resources:                *resources.Resources.DeepCopy(),
		SecurityContext:          restricted(),
		ReadinessProbe:           handOver(pod.Containers, model, port, a.MultiContainerProbing),
		TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
	}
	arguments := agentconfig.Default()
	arguments.Target = &url.URL{Scheme: "http", Host: net.JoinHostPort("127.0.0.1", strconv.Itoa(int(port.ContainerPort)))}
	arguments.Settings = a.Settings
	arguments.SettingsURL = a.SettingsURL
	mount := func(path string, readOnly bool, name string, source corev1.VolumeSource) {
		pod.Volumes = append(pod.Volumes, corev1.Volume{Name: name, VolumeSource: source})
		agent.VolumeMounts = append(agent.VolumeMounts, corev1.VolumeMount{Name: name, MountPath: path, ReadOnly: readOnly})
	}
	if tokens := a.tokens(); len(tokens) > 0 {
		arguments.TokenDir = tokensDirectory
		mount(tokensDirectory, true, tokensVolume, corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{Sources: tokens}})
	}
	if a.Spool != nil && a.Spool.SizeLimit != nil {
		// A filesystem's own needs count in the volume's limit as well.
		arguments.SpoolDir, arguments.SpoolBytes = spoolDirectory, a.Spool.SizeLimit.Value()/4*3
		size := a.Spool.SizeLimit.DeepCopy()
		mount(spoolDirectory, false, spoolVolume, corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{SizeLimit: &size}})
		makeRoom(pod, &agent, size)
	}
	for _, argument := range arguments.Args() {
		// The kubelet expands "$(NAME)", and "$$" is a dollar sign.
		agent.Args = append(agent.Args, strings.ReplaceAll(argument, "$", "$$"))
	}
	pod.Containers = append(pod.Containers, agent)
}

// sized returns the settings of the agent with the resources that the logger asks for, within the LimitRanges. An error
// says that these are too little for an agent.
func (a *Agent) sized() (*config.Agent, error) {
	asked, err := a.Config.WithResources(a.Resources)
	if err != nil {
		// No webhook validated the logger.
		asked = a.Config
	}
	fitting, err := asked.WithResources(a.Limits.fit(asked.Resources))
	if err != nil {
		return asked, errors.New("a LimitRange of the namespace permits too little for the agent: " + strings.Join(strings.Fields(err.Error()), " "))
	}
	return fitting, nil
}

// ServingContainer returns the container that serves the model and its port, or nil. A lone container serves without
// declaring a port, and a port without a number is the default one, as Serving has it.
func ServingContainer(containers []corev1.Container) (model *corev1.Container, port corev1.ContainerPort) {
	i := slices.IndexFunc(containers, func(c corev1.Container) bool { return len(c.Ports) > 0 })
	switch {
	case i >= 0:
		model, port = &containers[i], containers[i].Ports[0]
	case len(containers) == 1:
		model = &containers[0]
	}
	if port.ContainerPort == 0 {
		port.ContainerPort = v1beta1.DefaultPort
	}
	return model, port
}

// handOver has the model keep listening without declaring its port, and returns the readiness probe of the
// agent's container: the model's, which passes through the agent. Queue-proxy runs it, and dials the port if
// there is none. A command runs only where it is, and only the kubelet can restart the model, so the other
// probes stay there. Without multi-container-probing Serving refuses them beside the agent, and they go.
func handOver(containers []corev1.Container, model *corev1.Container, port corev1.ContainerPort, multiContainerProbing bool) (readiness *corev1.Probe) {
	model.Ports = nil
	if !hasPortVariable(model) {
		model.Env = append(model.Env, corev1.EnvVar{Name: portVariable, Value: strconv.Itoa(int(port.ContainerPort))})
	}
	for i := range containers {
		for _, probe := range probesOf(&containers[i]) {
			resolvePort(*probe, &containers[i] == model, port)
		}
	}
	if probe := model.ReadinessProbe; probe != nil && probe.Exec == nil {
		readiness, model.ReadinessProbe = probe.DeepCopy(), nil
		switch at := portOf(readiness); {
		case at != nil && at.IntVal == port.ContainerPort:
			*at = intstr.FromInt32(v1beta1.AgentPort)
		case readiness.GRPC != nil && readiness.GRPC.Port == port.ContainerPort:
			readiness.GRPC.Port = v1beta1.AgentPort
		}
	}
	if !multiContainerProbing {
		model.LivenessProbe, model.ReadinessProbe, model.StartupProbe = nil, nil, nil
	}
	return readiness
}

// resolvePort makes the port of a probe a number: a name means nothing once the model declares no port.
func resolvePort(probe *corev1.Probe, isModel bool, served corev1.ContainerPort) {
	if probe == nil {
		return
	}
	if probe.GRPC != nil && isModel && probe.GRPC.Port == 0 {
		probe.GRPC.Port = served.ContainerPort
	}
	port := portOf(probe)
	if port == nil {
		return
	}
	number := port.IntValue()
	isName := port.Type == intstr.String && port.StrVal != "" && number == 0
	switch {
	case isName && (isModel || port.StrVal == served.Name), isModel && number == 0:
		*port = intstr.FromInt32(served.ContainerPort)
	case port.Type == intstr.String && number != 0:
		// The kubelet reads a number in quotes, too.
		*port = intstr.FromInt(number)
	}
}

// portOf returns the port of a probe by HTTP or TCP, or nil.
func portOf(probe *corev1.Probe) *intstr.IntOrString {
	switch {
	case probe.HTTPGet != nil:
		return &probe.HTTPGet.Port
	case probe.TCPSocket != nil:
		return &probe.TCPSocket.Port
	default:
		return nil
	}
}

func probesOf(container *corev1.Container) []**corev1.Probe {
	return []**corev1.Probe{&container.LivenessProbe, &container.ReadinessProbe, &container.StartupProbe}
}

// DisabledProbes names the probes of the model that nobody runs, because Serving refuses them beside the agent, unless the owner
// has agreed to that.
func DisabledProbes(template *Template) (probes []string) {
	record := GetInjectionRecord(template)
	if record == nil || record.Agent == nil || record.Agent.InQueueProxy || record.Agent.MultiContainerProbing || template.Annotations[bindings.WithoutProbesAnnotationKey] == "true" {
		return nil
	}
	model, _ := ServingContainer(record.Template.Spec.Containers)
	for name, isGone := range map[string]bool{
		"livenessProbe": model.LivenessProbe != nil, "startupProbe": model.StartupProbe != nil,
		"readinessProbe": model.ReadinessProbe != nil && model.ReadinessProbe.Exec != nil,
	} {
		if isGone {
			probes = append(probes, name+" of the container "+model.Name)
		}
	}
	slices.Sort(probes)
	return probes
}

func hasPortVariable(container *corev1.Container) bool {
	return slices.ContainsFunc(container.Env, func(v corev1.EnvVar) bool { return v.Name == portVariable })
}

// restricted is what the restricted Pod security standard asks of a container, whatever the pod's own
// containers may do. The pod, the image or the platform names the user: OpenShift refuses a number that is
// outside of the namespace's range.
func restricted() *corev1.SecurityContext {
	return &corev1.SecurityContext{
		AllowPrivilegeEscalation: ptr.Bool(false),
		ReadOnlyRootFilesystem:   ptr.Bool(true),
		RunAsNonRoot:             ptr.Bool(true),
		Capabilities:             &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
		SeccompProfile:           &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
	}
}

// tokens returns the tokens of the pod's service account for the sinks.
func (a *Agent) tokens() (tokens []corev1.VolumeProjection) {
	for _, token := range []struct{ file, audience string }{
		{agentconfig.TokenFile, a.Audience}, {agentconfig.DeadLetterTokenFile, a.DeadLetterAudience},
	} {
		if token.audience != "" {
			tokens = append(tokens, corev1.VolumeProjection{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{
				Audience: token.audience, ExpirationSeconds: ptr.Int64(tokenLifetimeSeconds), Path: token.file,
			}})
		}
	}
	return tokens
}

func environment(agent *config.Agent) (variables []corev1.EnvVar) {
	if _, limited := agent.Resources.Limits[corev1.ResourceCPU]; !limited {
		// With a limit the Go runtime takes the number from there. Without one it would be the number of the
		// node's CPUs, and the memory and the CPU time of an agent would depend on the node.
		procs := max(1, agent.Resources.Requests.Cpu().Value())
		variables = append(variables, corev1.EnvVar{Name: "GOMAXPROCS", Value: strconv.FormatInt(procs, 10)})
	}
	return variables
}

// logsAllowance is what an agent's log may take of its ephemeral storage beside a spool: the kubelet rotates
// it at 10 MiB, and keeps five, by default.
var logsAllowance = resource.MustParse("64Mi")

// makeRoom gives a spool its ephemeral storage. The kubelet sums up the limits of those containers that have
// one, and evicts a pod whose volumes take more.
func makeRoom(pod *corev1.PodSpec, agent *corev1.Container, spool resource.Quantity) {
	isLimited := func(c corev1.Container) bool {
		_, limited := c.Resources.Limits[corev1.ResourceEphemeralStorage]
		return limited
	}
	if !slices.ContainsFunc(append(slices.Clone(pod.Containers), *agent), isLimited) {
		return
	}
	spool.Add(logsAllowance)
	for _, list := range []*corev1.ResourceList{&agent.Resources.Requests, &agent.Resources.Limits} {
		if *list == nil {
			*list = make(corev1.ResourceList, 1)
		}
		if own := (*list)[corev1.ResourceEphemeralStorage]; own.Cmp(spool) < 0 {
			(*list)[corev1.ResourceEphemeralStorage] = spool
		}
	}
}
