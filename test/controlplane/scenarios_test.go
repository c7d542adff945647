//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package controlplane tests Sidenote's webhook and controllers as a guest in a cluster: beside Knative Serving's webhook,
// on a real API server without a node, with the roles and webhook configurations that are installed. An owner deploys
// before, during and after whatever happens.
package controlplane

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingclientset "knative.dev/serving/pkg/client/clientset/versioned"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1alpha1"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
	"github.com/sidenote-dev/sidenote/test/apiserver"
)

type scenario struct {
	name string
	test func(*team)
}

func TestGuest(t *testing.T) {
	c := newCluster(t)
	t.Run("together", func(t *testing.T) {
		for i, s := range []scenario{
			{"a namespace opts out", optOut},
			{"somebody who may write ConfigMaps says what agents do", configMaps},
			{"a service is copied to another namespace", copied},
			{"a LimitRange has no room for the agent", limitRange},
			{"a quota has no room for the agent", quota},
			{"a quota demands limits", quotaOfLimits},
			{"a model has all probes", probes},
			{"the controller's token is stolen", stolenToken},
			{"a template is long", longTemplate},
			{"the platform audits, and a team has its own binding", audit},
			{"Flux waits for a binding of services that run already", waitForReady},
			{"Helm creates a service before its binding", serviceFirst},
			{"a sink is another team's Broker", foreignSink},
			{"a Broker goes", sinkGoes},
			{"an owner keeps the agent out of a service", optOutOfOne},
			{"an owner makes a mistake", mistakes},
		} {
			t.Run(s.name, func(t *testing.T) {
				t.Parallel()
				s.test(c.newTeam(t, fmt.Sprintf("team-%d", i)))
			})
		}
	})
	// These concern all namespaces.
	for i, s := range []scenario{
		{"Knative's queue-proxy becomes ours, and Knative's again", changedQueueProxy},
		{"the webhook ends, and is still asked", endingWebhook},
		{"the webhook is away, and a namespace opts out", optOutWithoutWebhook},
		{"the webhook is away, and a namespace with spools opts out", optOutWithSpools},
		{"Sidenote is uninstalled", uninstalled},
	} {
		t.Run(s.name, func(t *testing.T) { s.test(c.newTeam(t, fmt.Sprintf("alone-%d", i))) })
	}
}

func optOut(w *team) {
	w.bound()
	w.include(false)
	w.deployUntil("the agent to leave", w.isAsDeployed)
}

// changedQueueProxy does what docs/install/queue-proxy.md says, and what an upgrade of Knative does.
func changedQueueProxy(w *team) {
	w.bound()
	w.run()
	agents, err := w.kube.CoreV1().ConfigMaps(systemNamespace).Get(w.Context(), "config-agent", metav1.GetOptions{})
	if err != nil {
		w.Fatal(err)
	}
	set := func(name, key, value string) {
		w.platform("", "patch", "configmap", name, "--namespace="+servingNamespace, "--type=merge", fmt.Sprintf(`--patch={"data": {%q: %q}}`, key, value))
	}
	says := func(state v1alpha1.SubjectState, message string) {
		apiserver.Eventually(w.TB, "the binding to say "+message, func() error {
			status := w.binding().Status
			if len(status.Subjects) != len(tools) {
				return fmt.Errorf("it says %+v", status)
			}
			for _, subject := range status.Subjects {
				if subject.State != state || !strings.Contains(subject.Message, message) {
					return fmt.Errorf("it says %+v", subject)
				}
			}
			return nil
		})
	}
	isIn := func(containers int) func(*servingv1.Service) error {
		return func(service *servingv1.Service) error {
			if template := &service.Spec.Template; !sidecar.HasAgent(template) || len(template.Spec.Containers) != containers {
				return fmt.Errorf("%s has the template %+v", service.Name, template)
			}
			return nil
		}
	}
	stay := func(containers int) {
		if err := w.each(isIn(containers)); err != nil {
			w.Errorf("a running model got a Revision: %v", err)
		}
	}

	set("config-features", "queueproxy.mount-podinfo", "allowed")
	set("config-deployment", "queue-sidecar-image", agents.Data["queue-proxy-image"])
	says(v1alpha1.SubjectBound, "until the next Revision")
	stay(2)
	w.deployUntil("the containers to leave", isIn(1))
	w.run()
	says(v1alpha1.SubjectBound, "in queue-proxy")

	set("config-deployment", "queue-sidecar-image", "ko.local/knative.dev/serving/cmd/queue")
	says(v1alpha1.SubjectNotBound, agents.Data["queue-proxy-image"])
	stay(1)
	w.deployUntil("the containers to return", isIn(2))
}

// endingWebhook does what each upgrade does. The API server asks the earlier pod for as long as their connection is open.
func endingWebhook(w *team) {
	w.include(true)
	ending := w.running[webhook]
	if err := ending.Process.Signal(syscall.SIGTERM); err != nil {
		w.Fatal(err)
	}
	w.bind()
	apiserver.Eventually(w.TB, "a new service to get the agent", func() error {
		service, err := w.serving.ServingV1().Services(w.namespace).Create(w.Context(), &servingv1.Service{
			ObjectMeta: metav1.ObjectMeta{Name: "new"}, Spec: servingv1.ServiceSpec{ConfigurationSpec: servingv1.ConfigurationSpec{Template: model()}},
		}, dryRun)
		if err != nil {
			return err
		}
		return hasAgent(service)
	})
	_ = ending.Wait() // Its port is free then.
	w.start(webhook)
	w.awaitWebhooks()
}

// optOutWithoutWebhook does what docs/guides/security.md says. Until the namespace opts out, nobody can deploy: otherwise KServe
// and GitOps tools would remove all agents at once, and each service would get a Revision.
func optOutWithoutWebhook(w *team) {
	w.bound()
	w.stop(webhook)
	defer w.awaitWebhooks()
	defer w.start(webhook)
	w.awaitRefusal("failed calling webhook")
	w.include(false)
	w.deployUntil("the agent to leave", w.isAsDeployed)
}

// optOutWithSpools takes the way out of docs/guides/bind-services.md: the owner's manifest removes the agent, and not its volume.
func optOutWithSpools(w *team) {
	w.logger = "spool: {sizeLimit: 64Mi}"
	w.bound()
	w.stop(webhook)
	defer w.awaitWebhooks()
	defer w.start(webhook)
	w.include(false)
	w.awaitRefusal("not mounted")
	for tool := range tools {
		if err := w.kubectl(w.manifest(tool)+"      volumes: []\n", tools["kubectl"]...); err != nil {
			w.Fatalf("the way out fails: %v", err)
		}
	}
	w.deployUntil("the agent to leave", w.isAsDeployed)
}

// awaitRefusal waits until a deployment by each tool fails for a reason.
func (w *team) awaitRefusal(reason string) {
	w.Helper()
	w.version++
	for tool, arguments := range tools {
		apiserver.Eventually(w.TB, "a refusal that says "+reason, func() error {
			err := w.kubectl(w.manifest(tool), arguments...)
			if err == nil {
				w.Fatalf("%s deploys, want a refusal that says %q", tool, reason)
			}
			if strings.Contains(err.Error(), reason) {
				return nil
			}
			return err
		})
	}
}

// Somebody deletes the manifests, and skips the other steps of docs/install/control-plane.md.
func uninstalled(w *team) {
	w.bound()
	(&team{TB: w.TB, cluster: w.cluster}).platform("", "delete", "--wait=false", "-f", "../../config", "-f", "../../config/inferenceservice")
	w.stop(webhook)
	w.stop(controller)
	w.deployUntil("the agent to leave", w.isAsDeployed)
}

// configMaps has ConfigMaps with the names that an earlier version gave to the settings of agents.
func configMaps(w *team) {
	w.bound()
	for tool := range tools {
		if err := w.kubectl("", "create", "configmap", tool+"-logger", "--from-literal=settings.yaml=sink: {url: http://elsewhere.example}"); err != nil {
			w.Fatal(err)
		}
	}
	told := func(want string) func() error {
		return func() error {
			return w.each(func(service *servingv1.Service) error {
				for _, volume := range service.Spec.Template.Spec.Volumes {
					if volume.ConfigMap != nil {
						w.Fatalf("the agent of %s reads the ConfigMap %s", service.Name, volume.ConfigMap.Name)
					}
				}
				if got, err := w.settings(service.Name); err != nil || !strings.Contains(got, want) {
					return fmt.Errorf("the agents of %s follow %q: %w", service.Name, got, err)
				}
				return nil
			})
		}
	}
	apiserver.Eventually(w.TB, "agents to send to the team's Broker", told("http://broker."+w.namespace))
	if err := w.kubectl("", "delete", "loggerbinding", "payloads"); err != nil {
		w.Fatal(err)
	}
	apiserver.Eventually(w.TB, "agents to be off", told(`"off": true`))
}

// isRefused reports whether a role or a policy forbids a request.
func isRefused(err error) bool { return apierrors.IsForbidden(err) || apierrors.IsInvalid(err) }

func copied(w *team) {
	w.bound()
	other := w.newTeam(w, w.namespace+"-copy")
	other.version = w.version
	if err := w.each(func(service *servingv1.Service) error {
		_, err := w.serving.ServingV1().Services(other.namespace).Create(w.Context(), &servingv1.Service{
			ObjectMeta: metav1.ObjectMeta{Name: service.Name}, Spec: service.Spec,
		}, metav1.CreateOptions{})
		return err
	}); err != nil {
		w.Fatal(err)
	}
	if err := other.each(other.isAsDeployed); err != nil {
		w.Error(err)
	}
}

func limitRange(w *team) {
	most := corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("100Mi")}
	if _, err := w.kube.CoreV1().LimitRanges(w.namespace).Create(w.Context(), &corev1.LimitRange{
		ObjectMeta: metav1.ObjectMeta{Name: "small"}, Spec: corev1.LimitRangeSpec{Limits: []corev1.LimitRangeItem{{Type: corev1.LimitTypeContainer, Max: most}}},
	}, metav1.CreateOptions{}); err != nil {
		w.Fatal(err)
	}
	w.hasPods()
}

func quota(w *team) {
	w.restrict(corev1.ResourceList{corev1.ResourceLimitsMemory: resource.MustParse("150Mi")})
	w.hasPods()
}

func quotaOfLimits(w *team) {
	w.restrict(corev1.ResourceList{corev1.ResourceLimitsCPU: resource.MustParse("10")})
	w.hasPods()
}

// restrict gives the namespace a quota.
func (w *team) restrict(hard corev1.ResourceList) {
	w.Helper()
	client := w.kube.CoreV1().ResourceQuotas(w.namespace)
	quota, err := client.Create(w.Context(), &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Name: "team"}, Spec: corev1.ResourceQuotaSpec{Hard: hard}}, metav1.CreateOptions{})
	if err == nil {
		// A controller of Kubernetes counts elsewhere.
		quota.Status = corev1.ResourceQuotaStatus{Hard: hard, Used: corev1.ResourceList{}}
		for name := range hard {
			quota.Status.Used[name] = resource.Quantity{}
		}
		_, err = client.UpdateStatus(w.Context(), quota, metav1.UpdateOptions{})
	}
	if err != nil {
		w.Fatal(err)
	}
}

// hasPods binds services, and sees that the API server takes their pods. A service without the agent is one that the
// binding's status explains.
func (w *team) hasPods() {
	w.Helper()
	w.include(true)
	w.bind()
	w.binding()
	w.deploy()
	if err := w.each(func(service *servingv1.Service) error {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: service.Name}, Spec: service.Spec.Template.Spec.PodSpec}
		for i := range pod.Spec.Containers {
			// Knative Serving has queue-proxy run it.
			pod.Spec.Containers[i].ReadinessProbe = nil
		}
		if _, err := w.kube.CoreV1().Pods(w.namespace).Create(w.Context(), pod, dryRun); err != nil {
			return fmt.Errorf("%s gets no pod: %w", service.Name, err)
		}
		return nil
	}); err != nil {
		w.Error(err)
	}
	w.explained()
}

// explained waits until the binding says of each service why it has no agent, if it has none.
func (w *team) explained() {
	w.Helper()
	apiserver.Eventually(w.TB, "the binding to name all services", func() error {
		states := make(map[string]v1alpha1.SubjectStatus)
		for _, subject := range w.binding().Status.Subjects {
			states[subject.Name] = subject
		}
		return w.each(func(service *servingv1.Service) error {
			state := states[service.Name]
			if !sidecar.HasAgent(&service.Spec.Template) && (state.State != v1alpha1.SubjectNotBound || state.Message == "") {
				return fmt.Errorf("%s has no agent, and the binding says %+v", service.Name, state)
			}
			return nil
		})
	})
}

func probes(w *team) {
	w.model = `livenessProbe: {httpGet: {path: /live}}
        startupProbe: {httpGet: {path: /started}}
        readinessProbe: {httpGet: {path: /ready}}`
	w.include(true)
	w.bind()
	w.binding()
	w.deploy()
	if err := w.each(func(service *servingv1.Service) error {
		if model := service.Spec.Template.Spec.Containers[0]; model.LivenessProbe == nil || model.StartupProbe == nil {
			return fmt.Errorf("%s has lost probes", service.Name)
		}
		return nil
	}); err != nil {
		w.Error(err)
	}
	w.explained()
}

func stolenToken(w *team) {
	thief := w.as("system:serviceaccount:" + systemNamespace + ":controller")
	if _, err := kubernetes.NewForConfigOrDie(thief).CoreV1().ConfigMaps(w.namespace).Create(w.Context(), &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "any"}}, dryRun); !isRefused(err) {
		w.Errorf("it may write ConfigMaps: %v", err)
	}
	client := servingclientset.NewForConfigOrDie(thief).ServingV1().Services(w.namespace)
	steal := func(where string) {
		if err := w.each(func(service *servingv1.Service) error {
			for what, change := range map[string]func(*sidecar.Template){
				"image":           func(t *sidecar.Template) { t.Spec.Containers[0].Image = "ko.local/other" },
				"service account": func(t *sidecar.Template) { t.Spec.ServiceAccountName = "default" },
			} {
				changed := service.DeepCopy()
				change(&changed.Spec.Template)
				if _, err := client.Update(w.Context(), changed, metav1.UpdateOptions{DryRun: []string{metav1.DryRunAll}}); !isRefused(err) {
					return fmt.Errorf("it may change the %s of a model in a namespace that is %s: the response is %w", what, where, err)
				}
			}
			return nil
		}); err != nil {
			w.Error(err)
		}
	}
	w.deploy()
	steal("not included")
	w.bound()
	steal("included")
}

// longTemplate is near the limit of Kubernetes for the annotations of an object. kubectl needs these for itself.
func longTemplate(w *team) {
	w.model = fmt.Sprintf("env: [{name: PROMPT, value: '%0262000d'}]", 0)
	w.include(true)
	w.bind()
	w.binding()
	if err := w.kubectl(w.manifest("flux"), tools["flux"]...); err != nil {
		w.Fatalf("the owner's deployment fails: %.300s", err)
	}
	service, err := w.serving.ServingV1().Services(w.namespace).Get(w.Context(), "flux", metav1.GetOptions{})
	if err != nil {
		w.Fatal(err)
	}
	if _, err := w.serving.ServingV1().Revisions(w.namespace).Create(w.Context(), &servingv1.Revision{
		ObjectMeta: metav1.ObjectMeta{Name: service.Name, Annotations: service.Spec.Template.Annotations}, Spec: service.Spec.Template.Spec,
	}, dryRun); err != nil {
		w.Errorf("it can't become a Revision: %.300s", err)
	}
}

func audit(w *team) {
	name := "audit-of-" + w.namespace
	w.include(true)
	w.bind()
	w.platform(fmt.Sprintf(`
apiVersion: bindings.sidenote.dev/v1alpha1
kind: ClusterLoggerBinding
metadata: {name: %s}
spec:
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %s}}
  logger: {}
`, name, w.namespace), "apply", "-f", "-")
	w.deploy()
	apiserver.Eventually(w.TB, "both bindings to say whose settings hold", func() error {
		ofCluster, err := w.sidenote.BindingsV1alpha1().ClusterLoggerBindings().Get(w.Context(), name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if status := ofCluster.Status; len(status.Subjects) != len(tools) || status.NotBound > 0 {
			return fmt.Errorf("the platform's says %+v", status)
		}
		for _, subject := range w.binding().Status.Subjects {
			if subject.State != v1alpha1.SubjectNotBound || !strings.Contains(subject.Message, name) {
				return fmt.Errorf("the team's says %+v", subject)
			}
		}
		return nil
	})
}

func waitForReady(w *team) {
	w.include(true)
	w.deploy()
	w.run()
	w.bind()
	w.awaitReady()
}

func serviceFirst(w *team) {
	w.include(true)
	w.deploy()
	w.bind()
	apiserver.Eventually(w.TB, "the agent, without another deployment", func() error { return w.each(hasAgent) })
}

func foreignSink(w *team) {
	other := w.newTeam(w, w.namespace+"-other")
	w.include(true)
	err := w.kubectl(fmt.Sprintf(`
apiVersion: bindings.sidenote.dev/v1alpha1
kind: LoggerBinding
metadata: {name: payloads}
spec:
  subject: {apiVersion: serving.knative.dev/v1, kind: Service, selector: {}}
  logger: {sink: {ref: {apiVersion: eventing.knative.dev/v1, kind: Broker, name: default, namespace: %s}}}
`, other.namespace), "apply", "-f", "-")
	if err == nil && w.binding().Status.Sink != nil {
		w.Error("events go to a Broker that the binding's owner may not read")
	}
}

func sinkGoes(w *team) {
	w.bound()
	w.run()
	w.awaitReady()
	w.platform("", "delete", "broker", "default")
	apiserver.Eventually(w.TB, "a warning", func() error {
		events, err := w.kube.CoreV1().Events(w.namespace).List(w.Context(), metav1.ListOptions{FieldSelector: "type=Warning,involvedObject.kind=LoggerBinding"})
		if err == nil && len(events.Items) == 0 {
			err = errors.New("there is none")
		}
		return err
	})
}

func optOutOfOne(w *team) {
	w.bound()
	for tool := range tools {
		if err := w.kubectl("", "label", "ksvc", tool, "bindings.knative.dev/exclude=true"); err != nil {
			w.Fatal(err)
		}
	}
	w.deployUntil("the agent to leave", w.isAsDeployed)
}

// mistakes are those that the schema, our webhook and the rules of Serving find. Unit tests have the others.
func mistakes(w *team) {
	w.include(true)
	const (
		annotated = "{name: m, annotations: {team: ai-platform}}"
		model     = "containers: [{image: ko.local/model}]"
		subject   = "apiVersion: serving.knative.dev/v1, kind: Service"
	)
	for _, mistake := range []struct{ kind, metadata, spec, says string }{
		{"InferenceService", annotated, "predictor: {logger: {metadataAnnotations: [team]}, " + model + "}", ""},
		{"InferenceService", annotated, "predictor: {logger: {mode: everything}, " + model + "}", `"all", "request", "response"`},
		{"InferenceService", annotated, "predictor: {logger: {metadataAnnotations: [api-token]}, " + model + "}", "spec.predictor.logger.metadataAnnotations[0]"},
		{"InferenceService", `{name: m, annotations: {team: "a\nb"}}`, "predictor: {logger: {metadataAnnotations: [team]}, " + model + "}", "metadata.annotations[team]"},
		{"InferenceService", annotated, "predictor: {logger: {url: 'http://a', sink: {uri: 'http://b'}}, " + model + "}", "remove one"},
		{"InferenceService", annotated, "predictor: {logger: {metadataannotations: [team]}, " + model + "}", "spec.predictor.logger.metadataannotations"},
		{"InferenceService", annotated, "predictor: {nodeSelector: {gpu: 'true'}, " + model + "}", "kubernetes.podspec-nodeselector"},
		{"LoggerBinding", annotated, "subject: {name: m, " + subject + "}, logger: {}", ""},
		{"LoggerBinding", annotated, "subject: {name: m, " + subject + "}", "spec.logger"},
		{"LoggerBinding", annotated, "subject: {name: m, selector: {}, " + subject + "}, logger: {}", "either the name of a Knative Service or a selector"},
		{"LoggerBinding", annotated, "subject: {name: m, namespace: other, " + subject + "}, logger: {}", "spec.subject.namespace"},
		{"LoggerBinding", annotated, "subject: {name: m, " + subject + "}, logger: {}, rollout: Later", `"OnNextChange", "Now"`},
	} {
		version := map[string]string{"InferenceService": "serving.kubeflow.org/v1beta1", "LoggerBinding": "bindings.sidenote.dev/v1alpha1"}[mistake.kind]
		manifest := fmt.Sprintf("{apiVersion: %s, kind: %s, metadata: %s, spec: {%s}}", version, mistake.kind, mistake.metadata, mistake.spec)
		for tool, arguments := range tools {
			err := w.kubectl(manifest, append(arguments, "--dry-run=server")...)
			if (err == nil) != (mistake.says == "") || err != nil && !strings.Contains(err.Error(), mistake.says) {
				w.Errorf("%s of %s gives %v, want %q", tool, manifest, err, mistake.says)
			}
		}
	}
}
