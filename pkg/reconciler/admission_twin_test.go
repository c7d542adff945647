/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	netconfig "knative.dev/networking/pkg/config"
	"knative.dev/pkg/apis"
	"knative.dev/pkg/logging"
	servingconfig "knative.dev/serving/pkg/apis/config"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	"knative.dev/serving/pkg/deployment"
	"knative.dev/serving/pkg/observability"
	revisionconfig "knative.dev/serving/pkg/reconciler/revision/config"
	revisionresources "knative.dev/serving/pkg/reconciler/revision/resources"

	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/test/lib/fixture"
)

// The tests in this file treat a plain and a logged Knative Service alike, and compare the results. The twins that need
// a running pod are in test/e2e.

// differencesPage lists what cannot be the same with and without the sidecar.
const differencesPage = "../../docs/reference/pod.md"

// Fields of the model's container.
const (
	httpProbe = "readinessProbe: {httpGet: {path: /ready}, periodSeconds: 2, failureThreshold: 10}"
	execProbe = "readinessProbe: {exec: {command: [/ready]}, periodSeconds: 2}"
	liveProbe = "livenessProbe: {httpGet: {path: /live, port: 8080}}"
	h2cPort   = "ports: [{name: h2c, containerPort: 9000}]"
)

// twinRow is one comparison.
type twinRow struct {
	name string
	// model has further fields of the model's container, and pod further fields of the template's spec.
	model, pod string
	// needsProbing enables Knative Serving's multi-container-probing. Other rows run with and without that feature.
	needsProbing bool
	// action changes the stored service, as a client would. It may be nil.
	action func(*twin, *servingv1.Service)
	// observe defaults to observeUserTemplate.
	observe func(*twin) any
	// difference is the heading in differencesPage that explains why the observations differ, or empty if they do not.
	difference string
}

func TestTwinUpdates(t *testing.T) {
	runTwins(t, []twinRow{
		{name: "kn --env", action: kn(setEnv)},
		{name: "kn --env with a second container", model: h2cPort + "}, {image: registry.example/cache", action: kn(setEnv)},
		{name: "kn --image by digest", action: kn(setImage("registry.example/model@" + digest("2")))},
		{name: "kn --image by tag", action: kn(setImage("registry.example/model:v2"))},
		{name: "kn --image from the sidecar's repository", action: kn(setImage("registry.example/agent@" + digest("2")))},
		{name: "kn --env before Serving has seen a new sidecar", action: withOlderSidecar(kn(setEnv))},
		{name: "kn --env after a rollout", action: afterRollout(kn(setEnv))},
		{name: "kn --image with the pinned digest", action: afterRollout(kn(setImage("registry.example/model@" + digest("1"))))},
		{name: "kubectl edit after a rollout", action: afterRollout(edit(setReadiness("periodSeconds: 7")))},
		{name: "kubectl apply of a proxy in front of the model", action: addProxy},
		{name: "kn --port", model: httpProbe, action: kn(setPort(8080))},
		{name: "kn --port replaces a named port", model: httpProbe + ", " + h2cPort, action: kn(setPort(7000))},
		{name: "kn --port with the default probe", action: kn(setPort(7000))},
		{name: "kn --port with an exec probe", model: execProbe, needsProbing: true, action: kn(setPort(7000))},
		{name: "kn --probe-readiness-opts", model: httpProbe, action: kn(setReadiness("periodSeconds: 5"))},
		{name: "kn --probe-readiness-opts with the default probe", action: kn(setReadiness("periodSeconds: 5"))},
		{name: "kn --probe-readiness-opts without a period", model: httpProbe, action: kn(setReadiness("failureThreshold: 3"))},
		{name: "kn --port --probe-readiness-opts", model: httpProbe, action: kn(setPort(7000), setReadiness("timeoutSeconds: 4"))},
		{name: "kn --probe-readiness", model: httpProbe, action: kn(setReadiness("tcpSocket: {port: 8080}"))},
		{name: "kn --probe-liveness", model: httpProbe, needsProbing: true, action: kn(setLiveness)},
		{
			name:   "kn --probe-readiness-opts keeps the other options",
			model:  "readinessProbe: {httpGet: {path: /up}, periodSeconds: 2, timeoutSeconds: 4, successThreshold: 2}",
			action: kn(setReadiness("periodSeconds: 5, initialDelaySeconds: 30")),
		},
		{
			name:       "kn --probe-readiness-opts back to a default",
			model:      httpProbe,
			action:     kn(setReadiness("periodSeconds: 5, failureThreshold: 3")),
			difference: "Updates",
		},

		{name: "func deploy", model: httpProbe + ", " + liveProbe, needsProbing: true, action: funcDeploy},

		{name: "kubectl edit of the port", model: httpProbe + ", " + h2cPort, action: edit(setPort(7000))},
		{name: "kubectl edit of the port's name", model: h2cPort, action: edit(renamePort)},
		{name: "kubectl edit of the probe's period", model: httpProbe, action: edit(setReadiness("periodSeconds: 7"))},
		{name: "kubectl edit of the default probe's period", action: edit(setReadiness("periodSeconds: 7"))},
		{name: "kubectl edit of the probe's handler", action: edit(setReadiness("httpGet: {path: /up}"))},
		{
			name: "kubectl edit of the default probe's path",
			action: edit(func(c *corev1.Container) {
				if c.ReadinessProbe.HTTPGet == nil {
					setReadiness("httpGet: {}")(c)
				}
				c.ReadinessProbe.HTTPGet.Path = "/up"
			}),
		},
		{name: "kubectl edit to another port's probe", model: httpProbe, action: edit(setReadiness("tcpSocket: {port: 7}"))},
		{name: "kubectl edit that removes the probe", model: httpProbe, action: edit(removeReadiness)},
		{
			name:   "kubectl edit of the probe's path",
			model:  "readinessProbe: {httpGet: {path: /ready, port: h2c}}, " + h2cPort,
			action: edit(func(c *corev1.Container) { c.ReadinessProbe.HTTPGet.Path = "/up" }),
		},
		{
			name:   "kubectl edit of a gRPC probe",
			model:  "readinessProbe: {grpc: {port: 9000}}, " + h2cPort,
			action: edit(func(c *corev1.Container) { c.ReadinessProbe.GRPC.Service = new("model") }),
		},
		{name: "kubectl apply of an edited export, twice", model: httpProbe, action: twice(edit(setReadiness("periodSeconds: 7")))},
	})
}

func TestTwinDeployments(t *testing.T) {
	runTwins(t, []twinRow{
		{name: "model", model: h2cPort + ", env: [{name: A, value: b}]", observe: observeModel},
		{name: "model with all probes", model: execProbe + ", " + liveProbe, needsProbing: true, observe: observeModel},
		{name: "timing of the pod's readiness", model: httpProbe, observe: observeReadinessTiming},
		{name: "timing with an exec probe", model: execProbe, needsProbing: true, observe: observeReadinessTiming},
		{name: "activator", observe: observeActivatorWaits},
		{name: "activator with an exec probe", model: execProbe, needsProbing: true, observe: observeActivatorWaits},
		{name: "root", pod: "securityContext: {runAsUser: 0}", observe: observeContainersRefused},
		{name: "default container", observe: observeDefaultContainer, difference: "kubectl logs and exec"},
		{
			name:       "guaranteed resources",
			model:      "resources: {requests: {cpu: 1, memory: 1Gi}, limits: {cpu: 1, memory: 1Gi}}",
			observe:    observeIsGuaranteed,
			difference: "Resources and autoscaling",
		},
	})
}

func runTwins(t *testing.T, rows []twinRow) {
	page, err := os.ReadFile(differencesPage)
	if err != nil {
		t.Fatal(err)
	}
	for _, probing := range []servingconfig.Flag{servingconfig.Enabled, servingconfig.Disabled} {
		c := newTeamCluster(t, "registry.example/agent:v1", newBinding())
		c.servingConfig.Features.MultiContainerProbing = probing
		c.servingConfig.Features.PodSpecSecurityContext = servingconfig.Enabled

		for _, row := range rows {
			if row.needsProbing && probing != servingconfig.Enabled {
				continue
			}
			t.Run(row.name+", multi-container-probing "+string(probing), func(t *testing.T) {
				plain := observeTwin(c.forSubtest(t), row, false)
				logged := observeTwin(c.forSubtest(t), row, true)

				diff := cmp.Diff(plain, logged, cmpopts.EquateEmpty())
				switch {
				case row.difference == "" && diff != "":
					t.Errorf("the twins differ (-plain, +logged):\n%s", diff)
				case row.difference != "" && diff == "":
					t.Errorf("the twins are equal: remove the difference from this row and from %s", differencesPage)
				case row.difference != "" && !strings.Contains(string(page), "## "+row.difference+"\n"):
					t.Errorf("%s has no heading %q", differencesPage, row.difference)
				}
			})
		}
	}
}

// twin is one Knative Service, with the Revision of its first template.
type twin struct {
	*fakeCluster
	stored   *servingv1.Service
	revision *servingv1.Revision
}

// newTwin creates a service, which the binding selects if isLogged is true. Knative Serving resolves each image to a
// digest.
func newTwin(c *fakeCluster, row twinRow, isLogged bool) *twin {
	service := fixture.FromYAML[servingv1.Service](fmt.Sprintf(`
apiVersion: serving.knative.dev/v1
kind: Service
metadata: {name: iris, namespace: team-a}
spec: {template: {spec: {containers: [{name: model, image: registry.example/model, %s}], %s}}}`, row.model, row.pod))
	if isLogged {
		service.Labels = map[string]string{"serving.kserve.io/inferenceservice": "iris"}
	}

	w := &twin{fakeCluster: c}
	w.stored = toService(c.t, c.create(w.toUnstructured(service)))
	w.stored.Status.LatestCreatedRevisionName = "iris-00001"
	w.revision = &servingv1.Revision{
		ObjectMeta: metav1.ObjectMeta{Name: "iris-00001", Namespace: "team-a"},
		Spec:       *w.stored.Spec.Template.Spec.DeepCopy(),
	}
	for _, container := range w.revision.Spec.Containers {
		repository, _, _ := strings.Cut(container.Image, ":")
		status := servingv1.ContainerStatus{Name: container.Name, ImageDigest: repository + "@" + digest("1")}
		w.revision.Status.ContainerStatuses = append(w.revision.Status.ContainerStatuses, status)
	}
	return w
}

// storeRevision makes the Revision readable, in place of the other twin's.
func (w *twin) storeRevision() {
	w.revisions[w.revision.Name] = w.revision.DeepCopy()
}

func observeTwin(c *fakeCluster, row twinRow, isLogged bool) any {
	w := newTwin(c, row, isLogged)
	w.storeRevision()
	if row.action != nil {
		w.apply(row.action)
	}

	if got := sidecar.HasAgent(&w.stored.Spec.Template); got != isLogged || len(w.warnings) > 0 {
		w.t.Fatalf("got a sidecar: %t, and the warnings %q; want %t, and no warning", got, w.warnings, isLogged)
	}
	if row.observe == nil {
		return observeUserTemplate(w)
	}
	return row.observe(w)
}

// apply reads the service, changes it and writes it back.
func (w *twin) apply(action func(*twin, *servingv1.Service)) {
	service := w.stored.DeepCopy()
	action(w, service)
	w.submit(service)
}

func (w *twin) submit(service *servingv1.Service) {
	w.stored = toService(w.t, w.update(w.toUnstructured(w.stored), w.toUnstructured(service)))
}

// toUnstructured also sets the default of Knative Serving's CRD, as the API server does for each object that it decodes.
func (w *twin) toUnstructured(service *servingv1.Service) *unstructured.Unstructured {
	for _, container := range service.Spec.Template.Spec.Containers {
		for i := range container.Ports {
			container.Ports[i].Protocol = corev1.ProtocolTCP
		}
	}
	object, err := runtime.DefaultUnstructuredConverter.ToUnstructured(service)
	if err != nil {
		w.t.Fatal(err)
	}
	return &unstructured.Unstructured{Object: object}
}

func digest(digit string) string {
	return "sha256:" + strings.Repeat(digit, 64)
}

// kn behaves as "kn service update" 1.23. It edits the first container, and unless a flag sets the image, it pins that
// container to the digest of the container with the port.
func kn(flags ...func(*corev1.Container)) func(*twin, *servingv1.Service) {
	return func(w *twin, service *servingv1.Service) {
		template := &service.Spec.Template
		metav1.SetMetaDataAnnotation(&template.ObjectMeta, "client.knative.dev/updateTimestamp", "2027-01-01T00:00:00Z")

		hasPort := func(c corev1.Container) bool { return len(c.Ports) > 0 }
		serving := max(slices.IndexFunc(w.revision.Spec.Containers, hasPort), 0)
		template.Spec.Containers[0].Image = w.revision.Status.ContainerStatuses[serving].ImageDigest
		for _, flag := range flags {
			flag(&template.Spec.Containers[0])
		}
	}
}

// funcDeploy behaves as "func deploy" for an existing function. It replaces the annotations, and the image, variables
// and probes of the first container.
func funcDeploy(_ *twin, service *servingv1.Service) {
	service.Spec.Template.Annotations = map[string]string{"dapr.io/enabled": "false"}
	container := &service.Spec.Template.Spec.Containers[0]
	container.Image = "registry.example/model@" + digest("2")
	container.Env = []corev1.EnvVar{{Name: "BUILT", Value: "20270101T000000"}}
	container.LivenessProbe = fixture.FromYAML[corev1.Probe]("httpGet: {path: /health/liveness, port: 8080}")
	container.ReadinessProbe = fixture.FromYAML[corev1.Probe]("httpGet: {path: /health/readiness, port: 8080}")
}

// edit changes the container that shows the port and the readiness probe, as a person would.
func edit(change func(*corev1.Container)) func(*twin, *servingv1.Service) {
	return func(_ *twin, service *servingv1.Service) {
		container, _ := sidecar.ServingContainer(service.Spec.Template.Spec.Containers)
		change(container)
	}
}

// withOlderSidecar runs an action while the latest Revision still has an earlier image of the sidecar.
func withOlderSidecar(action func(*twin, *servingv1.Service)) func(*twin, *servingv1.Service) {
	return func(w *twin, service *servingv1.Service) {
		for i := 1; i < len(service.Spec.Template.Spec.Containers); i++ {
			w.stored.Spec.Template.Spec.Containers[i].Image = "registry.example/agent@" + digest("3")
			service.Spec.Template.Spec.Containers[i].Image = "registry.example/agent@" + digest("3")
		}
		action(w, service)
	}
}

// afterRollout runs an action once the logged twin's model is pinned, as in a Revision that Sidenote has caused.
func afterRollout(action func(*twin, *servingv1.Service)) func(*twin, *servingv1.Service) {
	return func(w *twin, service *servingv1.Service) {
		if template := &w.stored.Spec.Template; sidecar.HasAgent(template) {
			sidecar.PinImages(template, template.DeepCopy(), w.revision)
			service.Spec.Template = *template.DeepCopy()
			w.revision.Spec = *template.Spec.DeepCopy()
			w.storeRevision()
		}
		action(w, service)
	}
}

// addProxy gives the port to a new container. The model may then set $PORT.
func addProxy(_ *twin, service *servingv1.Service) {
	service.Spec.Template.Spec.Containers = fixture.FromYAML[corev1.PodSpec](`
containers:
- {name: proxy, image: registry.example/proxy, ports: [{containerPort: 8080}]}
- {name: model, image: registry.example/model, env: [{name: PORT, value: "8888"}]}`).Containers
}

// twice submits the result of an action an additional time.
func twice(action func(*twin, *servingv1.Service)) func(*twin, *servingv1.Service) {
	return func(w *twin, service *servingv1.Service) {
		action(w, service)
		w.submit(service)
	}
}

func setEnv(c *corev1.Container) {
	c.Env = append(c.Env, corev1.EnvVar{Name: "A", Value: "b"})
}

func setImage(image string) func(*corev1.Container) {
	return func(c *corev1.Container) { c.Image = image }
}

func setPort(port int32) func(*corev1.Container) {
	return func(c *corev1.Container) { c.Ports = []corev1.ContainerPort{{ContainerPort: port}} }
}

func renamePort(c *corev1.Container) {
	c.Ports[0].Name = "http1"
}

// setReadiness sets fields of the readiness probe. A handler replaces the previous one.
func setReadiness(fields string) func(*corev1.Container) {
	return func(c *corev1.Container) {
		probe := new(corev1.Probe)
		if c.ReadinessProbe != nil {
			probe = c.ReadinessProbe
		}
		if fixture.FromYAML[corev1.Probe]("{"+fields+"}").ProbeHandler != (corev1.ProbeHandler{}) {
			probe.ProbeHandler = corev1.ProbeHandler{}
		}
		c.ReadinessProbe = fixture.Patched(probe, "{"+fields+"}")
	}
}

func removeReadiness(c *corev1.Container) {
	c.ReadinessProbe = nil
}

func setLiveness(c *corev1.Container) {
	c.LivenessProbe = fixture.FromYAML[corev1.Probe]("httpGet: {path: /live, port: 8080}")
}

// observeUserTemplate returns the template from which the stored one was built, with Knative Serving's defaults.
func observeUserTemplate(w *twin) any {
	template := w.stored.Spec.Template.DeepCopy()
	if record := sidecar.GetInjectionRecord(template); record != nil {
		template = &record.Template
	}
	template.SetDefaults(apis.WithinCreate(w.ctx))
	return template
}

// pod returns the pod that Knative Serving makes of the Revision.
func (w *twin) pod() corev1.PodTemplateSpec {
	result, err := revisionresources.MakeDeployment(w.revision, &revisionconfig.Config{
		Config:        w.servingConfig,
		Deployment:    new(deployment.Config),
		Logging:       new(logging.Config),
		Network:       new(netconfig.Config),
		Observability: new(observability.Config),
	})
	if err != nil {
		w.t.Fatalf("make Deployment: %v", err)
	}
	return result.Spec.Template
}

// observeModel returns the model's container, without the declaration of its port. Whether that port's name reaches
// the model is observed on a cluster.
func observeModel(w *twin) any {
	model := w.pod().Spec.Containers[0]
	model.Ports = nil
	slices.SortFunc(model.Env, func(a, b corev1.EnvVar) int { return strings.Compare(a.Name, b.Name) })
	return model
}

// observeReadinessTiming returns the kubelet's probe of queue-proxy, which decides whether the pod is ready.
func observeReadinessTiming(w *twin) any {
	containers := w.pod().Spec.Containers
	return containers[len(containers)-1].ReadinessProbe
}

// observeActivatorWaits reports whether Knative's activator waits for the kubelet before it sends a request. It repeats
// the rule of getOrCreateRevisionWatcher.
func observeActivatorWaits(w *twin) any {
	hasStartupProbe := func(c corev1.Container) bool { return c.StartupProbe != nil }
	spec := &w.revision.Spec
	return spec.GetContainer().ReadinessProbe.Exec != nil || slices.ContainsFunc(spec.Containers, hasStartupProbe)
}

// observeContainersRefused returns the containers that the kubelet refuses to start as root, except Knative's own.
func observeContainersRefused(w *twin) any {
	var refused []string
	for _, container := range w.revision.Spec.Containers {
		security := container.SecurityContext
		if security != nil && *security.RunAsNonRoot && (security.RunAsUser == nil || *security.RunAsUser == 0) {
			refused = append(refused, container.Name)
		}
	}
	return refused
}

func observeDefaultContainer(w *twin) any {
	return w.pod().Annotations[revisionresources.DefaultContainerAnnotationName]
}

// observeIsGuaranteed reports whether the Revision's containers allow the QoS class Guaranteed.
func observeIsGuaranteed(w *twin) any {
	return !slices.ContainsFunc(w.revision.Spec.Containers, func(c corev1.Container) bool {
		requests, limits := c.Resources.Requests, c.Resources.Limits
		return !requests.Cpu().Equal(*limits.Cpu()) || !requests.Memory().Equal(*limits.Memory())
	})
}

// Without the model's digest, the tag is the best that the webhook can restore.
func TestKnUpdateWithoutDigestWarns(t *testing.T) {
	tests := map[string]struct {
		breakRevision func(*servingv1.Revision)
		wantReason    string
	}{
		"registry skips tag resolution": {
			breakRevision: func(r *servingv1.Revision) { r.Status.ContainerStatuses[0].ImageDigest = "" },
			wantReason:    "has no digest",
		},
		"Revision of another image": {
			breakRevision: func(r *servingv1.Revision) { r.Spec.Containers[0].Image = "registry.example/older" },
			wantReason:    "has no digest",
		},
		"Revision is gone": {
			breakRevision: func(r *servingv1.Revision) { r.Name = "other" },
			wantReason:    "not found",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newTwin(newTeamCluster(t, "registry.example/agent:v1", newBinding()), twinRow{}, true)
			test.breakRevision(w.revision)
			w.storeRevision()

			w.apply(kn(setEnv))

			if got := w.stored.Spec.Template.Spec.Containers[0].Image; got != "registry.example/model" {
				t.Errorf("got image %s, want the model's tag", got)
			}
			assertOneWarning(t, w.warnings, "is not pinned", test.wantReason, "to fix")
		})
	}
}

// kn pins only digests, so a tag is the owner's choice, even if all images of a mirror share one repository.
func TestTagFromSidecarRepositoryIsKept(t *testing.T) {
	const image = "registry.example/agent:model-v2"
	// The Revision is not stored, so only the repository can identify the sidecar's image.
	w := newTwin(newTeamCluster(t, "registry.example/agent:v1", newBinding()), twinRow{}, true)

	w.apply(kn(setImage(image)))

	if got := w.stored.Spec.Template.Spec.Containers[0].Image; got != image || len(w.warnings) > 0 {
		t.Errorf("got image %s and the warnings %q, want %s and no warning", got, w.warnings, image)
	}
}

func TestRollbackToRevisionWithoutSidecarWarns(t *testing.T) {
	c := newTeamCluster(t, "registry.example/agent:v1", newBinding())
	unlogged := newTwin(c, twinRow{}, false)
	unlogged.storeRevision()
	w := newTwin(c, twinRow{model: h2cPort}, true)

	w.apply(func(_ *twin, service *servingv1.Service) {
		service.Spec.Template = *unlogged.stored.Spec.Template.DeepCopy()
		service.Spec.Template.Name = unlogged.revision.Name
	})

	if diff := cmp.Diff(unlogged.revision.Spec, w.stored.Spec.Template.Spec); diff != "" {
		t.Errorf("the template differs from the Revision (-want, +got):\n%s", diff)
	}
	assertOneWarning(t, w.warnings, "will not log Revision iris-00001", "to fix")
}
