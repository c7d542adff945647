/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	eventingduckv1 "knative.dev/eventing/pkg/apis/duck/v1"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
)

// The classes of Brokers whose filters behave differently from Eventing's. The names are from pkg/reconciler/broker of
// eventing-rabbitmq, and control-plane/pkg/kafka/broker_class.go of eventing-kafka-broker.
const (
	classRabbitMQ        = "RabbitMQBroker"
	classKafka           = "Kafka"
	classKafkaNamespaced = "KafkaNamespaced"
)

// dispatcherName is the Deployment through which the events of all in-memory Brokers pass.
const dispatcherName = "imc-dispatcher"

// asyncAnnotationKey makes an in-memory Broker answer before it calls its subscribers. The dispatcher reads the
// annotation from the Broker's channel, and only when it first sees that channel (reconcile in Eventing's
// pkg/reconciler/inmemorychannel/dispatcher). The channel keeps an annotation that is removed from the Broker
// (reconcileChannel in pkg/reconciler/broker).
const asyncAnnotationKey = "messaging.knative.dev/async-handler"

// Channel is an InMemoryChannel of Knative Eventing.
type Channel struct {
	metav1.ObjectMeta `json:"metadata"`
	Status            duckv1.Status `json:"status"`
}

// Broker is a Broker of Knative Eventing. Like Channel and Trigger, it copies the fields that the steps read, because
// Eventing's own types import the typed Kubernetes clients, which take long to compile.
type Broker struct {
	metav1.ObjectMeta `json:"metadata"`
	Status            struct {
		duckv1.Status
		Address duckv1.Addressable `json:"address"`
		eventingduckv1.AppliedEventPoliciesStatus
	} `json:"status"`
}

// class returns the name of the Broker's implementation, or "" for a nil Broker. Eventing's webhook writes the
// cluster's default into a Broker that names none.
func (b *Broker) class() string {
	if b == nil {
		return ""
	}
	return b.Annotations["eventing.knative.dev/broker.class"]
}

// isInMemory reports whether the Broker uses the in-memory channel.
func (b *Broker) isInMemory() bool {
	return b != nil && b.Status.Annotations["knative.dev/channelKind"] == "InMemoryChannel"
}

// findChannel returns the channel of an in-memory Broker, or nil if it is missing or unreadable.
func (s *Snapshot) findChannel(broker *Broker) *Channel {
	return findNamed(s.objectsIn(broker.Namespace).Channels.Items, broker.Status.Annotations["knative.dev/channelName"])
}

// waitsForSubscribers reports whether a Broker, which may be nil, answers a sender only after its subscribers have, and
// passes their failures on.
func (s *Snapshot) waitsForSubscribers(broker *Broker) bool {
	if !broker.isInMemory() {
		return false
	}
	if channel := s.findChannel(broker); channel != nil {
		return !isAsync(channel.Annotations)
	}
	return !isAsync(broker.Annotations)
}

func isAsync(annotations map[string]string) bool {
	value, _ := strconv.ParseBool(annotations[asyncAnnotationKey])
	return value
}

// systemNamespace returns the namespace of an in-memory Broker's ingress, filter and dispatcher.
func (b *Broker) systemNamespace() string {
	ingress := parseDestination(b.Status.Address.URL.String(), "").origin
	return cmp.Or(parseDestination(ingress, "").namespace, "knative-eventing")
}

func (b *Broker) restartDispatcherCommand() string {
	return "kubectl -n " + b.systemNamespace() + " rollout restart deploy " + dispatcherName
}

// findBroker returns the Broker that is a sink. It returns nil for other sinks, and if it is missing or unreadable.
func (s *Snapshot) findBroker(sink destination) *Broker {
	if sink.kind != kindBroker {
		return nil
	}
	return findNamed(s.objectsIn(sink.namespace).Brokers.Items, sink.name)
}

// checkBroker decides whether the Broker that is the model's sink can take events.
func checkBroker(s *Snapshot, m *Model) []Result {
	sink := s.sinkDestination(m)
	if sink.kind != kindBroker {
		return nil
	}
	name := s.describe(sink)
	brokers := s.objectsIn(sink.namespace).Brokers
	broker := s.findBroker(sink)

	switch {
	case brokers.Err != nil:
		return []Result{unread(brokers.Err)}
	case brokers.IsAbsent:
		return []Result{failuref("%s does not exist: the cluster has no Knative Eventing", name).
			withRemedy("Install Knative Eventing, or set the sink in %s to a Service.", m.Logger)}
	case broker == nil:
		return []Result{failuref("%s does not exist", name).withRemedy("%s", missingBrokerRemedy(m, sink, brokers.Items))}
	case !broker.Status.GetCondition(apis.ConditionReady).IsTrue():
		return []Result{failuref("%s is not ready%s", name, describeUnready(&broker.Status.Status)).
			withRemedy("See why:\nkubectl -n %s describe broker %s", sink.namespace, sink.name)}
	}

	if m.SinkRef == nil && !isSameService(sink.origin, broker.Status.Address.URL.String()) {
		return []Result{failuref("%s is not the host of %s", sink.origin, name).
			withRemedy("Set the sink in %s to %s", m.Logger, broker.Status.Address.URL.String())}
	}
	if broker.isInMemory() {
		return []Result{checkInMemoryBroker(s, broker, sink)}
	}
	return []Result{okf("%s is ready", name)}
}

func checkInMemoryBroker(s *Snapshot, broker *Broker, sink destination) Result {
	name, triggers, waits := s.describe(sink), len(s.triggersFor(sink)), s.waitsForSubscribers(broker)
	remedy, isDown := diagnoseDispatcher(s, broker)
	switch {
	case isDown:
		return failuref("%s cannot deliver: its dispatcher, %s, has no ready pod", name, dispatcherName).
			withRemedy("%s", remedy)
	case !waits && !isAsync(broker.Annotations):
		return warningf("%s can lose events without a count: its channel still has %s", name, asyncAnnotationKey).
			withRemedy("Removing the annotation from the Broker does not change the channel. Run these commands. "+
				"The restart drops the events that the dispatcher is still retrying.\n"+
				"kubectl -n %s annotate broker %s %s=false --overwrite\n%s",
				broker.Namespace, broker.Name, asyncAnnotationKey, broker.restartDispatcherCommand())
	case !waits:
		return okf("%s is ready; it is in memory and asynchronous, so nothing counts the events that it loses", name)
	case triggers > 1:
		return warningf("%s is in memory, only for evaluation, and has %d Triggers: "+
			"while one subscriber fails, the others get duplicates", name, triggers).
			withRemedy("Move to a durable Broker, such as Kafka's, which retries for each subscriber separately: " +
				"see docs/guides/brokers.md#move-to-another-broker.")
	default:
		return okf("%s is ready; it is in memory, so use it only for evaluation", name)
	}
}

// diagnoseDispatcher reports whether the dispatcher of an in-memory Broker is known to be down. The Broker stays ready
// meanwhile, because it asks only whether its channel has an address (PropagateTriggerChannelReadiness in Eventing).
func diagnoseDispatcher(s *Snapshot, broker *Broker) (remedy string, isDown bool) {
	if deployment := findNamed(s.System.Items, dispatcherName); deployment != nil {
		kubectl := "kubectl -n " + deployment.Namespace
		if desiredReplicas(deployment.Spec.Replicas) == 0 && metav1.GetControllerOfNoCopy(deployment) == nil {
			return kubectl + " scale deploy " + dispatcherName + " --replicas=1", true
		}
		return "See why:\n" + kubectl + " describe deploy " + dispatcherName, deployment.Status.ReadyReplicas == 0
	}

	// The dispatcher's Deployment is gone or unreadable, so use the conditions of the Broker's channel instead.
	channel := s.findChannel(broker)
	if channel == nil {
		return "", false
	}
	dispatcher := channel.Status.GetCondition("DispatcherReady")
	isMissing := dispatcher.IsFalse() && dispatcher.Reason == "DispatcherDeploymentDoesNotExist"
	remedy = fmt.Sprintf("It is a Deployment of Knative Eventing. Show its administrator:\n"+
		"kubectl -n %s describe inmemorychannel %s", channel.Namespace, channel.Name)
	return remedy, isMissing || channel.Status.GetCondition("EndpointsReady").IsFalse()
}

func missingBrokerRemedy(m *Model, sink destination, others []Broker) string {
	if len(others) == 0 {
		return fmt.Sprintf("Create the Broker %s in the namespace %s, or set another sink in %s.",
			sink.name, sink.namespace, m.Logger)
	}
	var names []string
	for _, other := range others {
		names = append(names, other.Name)
	}
	return fmt.Sprintf("Create it, or set the sink in %s to a Broker that exists: %s.",
		m.Logger, joinNames(names, maxListedNames))
}

// describeUnready names the first condition that keeps an object from being ready, as in ": IngressReady is False
// (NoEndpoints)". It omits the condition's message, which can quote a URL with a secret path.
func describeUnready(status *duckv1.Status) string {
	conditions := slices.DeleteFunc(slices.Clone(status.Conditions), func(c apis.Condition) bool {
		return c.Type == apis.ConditionReady || c.IsTrue()
	})
	if len(conditions) == 0 {
		return ": its controller has not processed it"
	}
	cause := cmp.Or(findFunc(conditions, (*apis.Condition).IsFalse), &conditions[0])
	description := fmt.Sprintf(": %s is %s", cause.Type, cause.Status)
	if cause.Reason != "" {
		description += " (" + cause.Reason + ")"
	}
	return description
}

// isSameService reports whether two URLs have the same Service as their host, however its name is qualified.
func isSameService(a, b string) bool {
	service := func(rawURL string) []string {
		_, host, _ := strings.Cut(parseDestination(rawURL, "").origin, "://")
		host, _, _ = strings.Cut(host, ":")
		labels := strings.Split(host, ".")
		return labels[:min(len(labels), 2)]
	}
	return slices.Equal(service(a), service(b))
}
