/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"errors"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// These are the kinds of sinks and subscribers whose health can be checked.
const (
	kindBroker         = "Broker"
	kindService        = "Service"
	kindKnativeService = "Knative Service"
)

const (
	// brokerIngressSuffix ends the name of the Service that receives the events of a Broker, in every implementation.
	brokerIngressSuffix = "broker-ingress"

	// maxNamespaces bounds the namespaces whose objects are read.
	maxNamespaces = 10
)

var errTooManyNamespaces = errors.New("not read, because the events go to many namespaces: name a model")

// destination is a sink or a subscriber. It keeps neither the path nor the query of a URL, which can be secrets.
type destination struct {
	// kind is kindBroker, kindService, kindKnativeService, or the Kind of any other referenced object. It is empty for a
	// host outside the cluster.
	kind            string
	namespace, name string
	// origin is the scheme, host and port of the URL. It is empty if there is no URL.
	origin string
	port   int
	// isAmbiguous is true for a host such as a.b, which can be a Service or a domain.
	isAmbiguous bool
}

// newDestination returns the destination for ref, or for rawURL if ref is nil. rawURL may be empty. namespace is the
// sender's namespace, the default for an unqualified reference or host.
func newDestination(ref *loggerspec.ObjectReference, rawURL, namespace string) destination {
	d := parseDestination(rawURL, namespace)
	if ref == nil {
		return d
	}

	kind := ref.Kind
	if kind == kindService && strings.HasPrefix(ref.APIVersion, "serving.knative.dev/") {
		kind = kindKnativeService
	}
	namespace = cmp.Or(ref.Namespace, namespace)
	return destination{kind: kind, namespace: namespace, name: ref.Name, origin: d.origin, port: d.port}
}

func parseDestination(rawURL, namespace string) destination {
	parsed, err := url.Parse(rawURL)
	if err != nil || parsed.Host == "" {
		return destination{}
	}
	d := destination{origin: parsed.Scheme + "://" + parsed.Host, port: 80}
	if port, err := strconv.Atoi(parsed.Port()); err == nil {
		d.port = port
	} else if parsed.Scheme == "https" {
		d.port = 443
	}

	host := strings.TrimSuffix(strings.ToLower(parsed.Hostname()), ".")
	labels := strings.Split(host, ".")
	_, err = netip.ParseAddr(host)
	isExternal := err == nil || host == "localhost" || (len(labels) > 2 && labels[2] != "svc")
	if isExternal {
		return d
	}

	d.kind = kindService
	d.name = labels[0]
	d.namespace = namespace
	if len(labels) > 1 {
		d.namespace = labels[1]
	}
	d.isAmbiguous = len(labels) == 2 && d.namespace != namespace

	// Recognize a Broker's URL: a shared ingress with the path /NAMESPACE/NAME, or RabbitMQ's host NAME-broker-ingress.
	segments := strings.Split(strings.Trim(parsed.Path, "/"), "/")
	owner, isIngress := strings.CutSuffix(d.name, brokerIngressSuffix)
	switch {
	case isIngress && len(segments) == 2:
		return destination{kind: kindBroker, namespace: segments[0], name: segments[1], origin: d.origin}
	case isIngress && segments[0] == "" && owner != "" && owner != "kafka-":
		return destination{kind: kindBroker, namespace: d.namespace, name: strings.TrimSuffix(owner, "-"), origin: d.origin}
	default:
		return d
	}
}

func (s *Snapshot) sinkDestination(m *Model) destination {
	return s.refine(newDestination(m.SinkRef, m.Settings.Sink.URL, s.Namespace))
}

// refine corrects a destination that was assumed to be a Service, once its namespace has been read. If no such Service
// exists, the destination may turn out to be a Knative Service or a host outside the cluster.
func (s *Snapshot) refine(d destination) destination {
	objects, isRead := s.Destinations[d.namespace]
	switch {
	case d.kind != kindService || !isRead || findNamed(objects.Services.Items, d.name) != nil:
		return d
	case findNamed(objects.KnativeServices.Items, d.name) != nil:
		d.kind = kindKnativeService
		return d
	case d.isAmbiguous:
		return destination{origin: d.origin}
	default:
		return d
	}
}

// describe returns "Broker default", with the namespace if it is not the model's, or the origin of a URL.
func (s *Snapshot) describe(d destination) string {
	if d.kind == "" {
		return d.origin
	}
	return d.kind + " " + s.qualify(d.namespace, d.name)
}

// qualify returns a name, with its namespace if that is not the model's.
func (s *Snapshot) qualify(namespace, name string) string {
	if namespace == s.Namespace {
		return name
	}
	return namespace + "/" + name
}

// NamespaceObjects are the objects of one namespace that events can pass on their way from an agent.
type NamespaceObjects struct {
	Brokers  List[Broker]
	Channels List[Channel]
	Triggers List[Trigger]
	// Services and EndpointSlices list the namespace's objects, except those that Knative Serving creates.
	Services        List[corev1.Service]
	EndpointSlices  List[discoveryv1.EndpointSlice]
	KnativeServices List[KnativeService]

	// Deployments and Pods are read to find the table servers.
	Deployments     List[appsv1.Deployment]
	Pods            List[corev1.Pod]
	Claims          List[corev1.PersistentVolumeClaim]
	NetworkPolicies List[networkingv1.NetworkPolicy]
	// TableMetrics holds the scraped metrics of each ready table server, by the name of its Deployment.
	TableMetrics map[string]*Item[tableMetrics]
	// TableArrivals holds the answer to api.ArrivalsPath of each table server that was asked, by the same names.
	TableArrivals map[string]*Item[map[string]uint64]
}

// objectsIn returns the objects of a namespace. If it was not read, all its lists have an error.
func (s *Snapshot) objectsIn(namespace string) *NamespaceObjects {
	if objects, isRead := s.Destinations[namespace]; isRead {
		return objects
	}
	objects := new(NamespaceObjects)
	if !isNamespaceName(namespace) {
		return objects // It cannot exist, so it has no objects.
	}
	for _, err := range []*error{
		&objects.Brokers.Err, &objects.Triggers.Err, &objects.Services.Err, &objects.EndpointSlices.Err,
		&objects.KnativeServices.Err, &objects.Deployments.Err, &objects.Pods.Err, &objects.Claims.Err,
		&objects.NetworkPolicies.Err, &objects.Channels.Err,
	} {
		*err = errTooManyNamespaces
	}
	return objects
}

func isNamespaceName(name string) bool {
	return len(validation.IsDNS1123Label(name)) == 0
}

// readNamespace starts to read the objects of a namespace, unless they have been read.
func (c *collector) readNamespace(s *Snapshot, namespace string) {
	_, isRead := s.Destinations[namespace]
	if isRead || !isNamespaceName(namespace) || len(s.Destinations) == maxNamespaces {
		return
	}
	if s.Destinations == nil {
		s.Destinations = make(map[string]*NamespaceObjects)
	}
	objects := new(NamespaceObjects)
	s.Destinations[namespace] = objects

	const notKnative = "!" + serviceLabelKey
	list(c, &objects.Brokers, resource{"eventing.knative.dev", "v1", "brokers"}, namespace)
	list(c, &objects.Channels, resource{"messaging.knative.dev", "v1", "inmemorychannels"}, namespace)
	list(c, &objects.Triggers, resource{"eventing.knative.dev", "v1", "triggers"}, namespace)
	listSelected(c, &objects.Services, resource{"", "v1", "services"}, namespace, withLabels(notKnative))
	listSelected(c, &objects.EndpointSlices, resource{"discovery.k8s.io", "v1", "endpointslices"}, namespace,
		withLabels(notKnative))
	list(c, &objects.Claims, resource{"", "v1", "persistentvolumeclaims"}, namespace)
	list(c, &objects.NetworkPolicies, resource{"networking.k8s.io", "v1", "networkpolicies"}, namespace)
	if namespace == s.Namespace {
		return // The snapshot has the others already.
	}
	list(c, &objects.KnativeServices, resource{"serving.knative.dev", "v1", "services"}, namespace)
	listSelected(c, &objects.Deployments, resource{"apps", "v1", "deployments"}, namespace, withLabels(notKnative))
	listSelected(c, &objects.Pods, resource{"", "v1", "pods"}, namespace, withLabels(tableLabels.String()))
}

// readDestinations reads the sinks' namespaces, and then the subscribers' namespaces. It returns the sinks and the
// subscribers. The models' own namespace must have been read.
func (c *collector) readDestinations(s *Snapshot) []destination {
	own := s.Destinations[s.Namespace]
	own.KnativeServices = s.KnativeServices
	own.Deployments = s.Deployments
	own.Pods = s.Pods

	// Use a separate collector, so that waiting for these reads does not also wait for the sidecars.
	c = &collector{ctx: c.ctx, cluster: c.cluster, versions: c.versions, forwards: c.forwards}
	var sinks []destination
	for _, model := range s.Models {
		if sink := newDestination(model.SinkRef, model.Settings.Sink.URL, s.Namespace); !slices.Contains(sinks, sink) {
			sinks = append(sinks, sink)
			c.readNamespace(s, sink.namespace)
		}
	}
	c.reads.Wait()

	var receivers []destination
	for _, sink := range sinks {
		receivers = append(receivers, sink)
		for _, trigger := range s.triggersFor(sink) {
			receivers = append(receivers, trigger.subscriber())
		}
	}
	for _, receiver := range receivers {
		c.readNamespace(s, receiver.namespace)
	}
	c.reads.Wait()
	return receivers
}

func findNamed[T any, P interface {
	*T
	GetName() string
}](items []T, name string) *T {
	return findFunc(items, func(item *T) bool { return P(item).GetName() == name })
}
