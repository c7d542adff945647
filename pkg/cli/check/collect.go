/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path"
	"slices"
	"sync"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/version"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving"
)

const (
	// DefaultMaxPods is the default of Options.MaxPods.
	DefaultMaxPods = 10
	// maxForwards is the number of port forwards that are open at once.
	maxForwards = 16

	apiTimeout = 15 * time.Second
	podTimeout = 10 * time.Second
)

// errNotAsked is the error of the agents beyond Options.MaxPods.
var errNotAsked = errors.New("not asked, because many pods run: name a model, or raise --max-pods")

// Cluster reads from a cluster. Its methods are called concurrently, and return the API server's refusals as the
// errors of k8s.io/apimachinery/pkg/api/errors.
type Cluster interface {
	// Get decodes the JSON at a path of the API server, such as /api/v1/namespaces/demo/pods. query may be nil.
	// If into is a *[]byte, it gets the body undecoded.
	Get(ctx context.Context, path string, query url.Values, into any) error
	// GetFromPod returns the body of a successful GET of a path on a port of a pod. The error matches
	// syscall.ECONNREFUSED if nothing listens on the port.
	GetFromPod(ctx context.Context, namespace, pod string, port int, path string) ([]byte, error)
}

// Collect reads the cluster into a Snapshot. Apart from paging, the number of its requests is the same for any number
// of models. Failed reads are recorded in the snapshot. Collect itself fails only if the namespace name is invalid, if neither
// Deployments nor Knative Services can be listed, or if ctx is done.
func Collect(ctx context.Context, cluster Cluster, options Options, now time.Time) (*Snapshot, error) {
	if !isNamespaceName(options.Namespace) {
		return nil, fmt.Errorf("invalid namespace %q: correct -n", options.Namespace)
	}
	options.MaxPods = cmp.Or(options.MaxPods, DefaultMaxPods)
	s := &Snapshot{Options: options, Time: now}
	c := newCollector(ctx, cluster)

	// Phase 1: read the installation and the models' namespace.
	c.readKnownObjects(s)
	if err := s.fatalError(); err != nil {
		return nil, err
	}

	models := findModels(s)
	s.otherNames = modelNames(models)
	s.Models = slices.DeleteFunc(models, func(m *Model) bool { return s.Name != "" && !m.hasName(s.Name) })

	// Phase 2: query the models' sidecars, sinks and subscribers.
	c.askAgents(s.Models, s.MaxPods)
	if slices.ContainsFunc(s.Models, func(m *Model) bool { return m.knative != nil && m.knative.needsQueueProxy() }) {
		get(c, &s.ServingConfig, resource{"", "v1", "configmaps"}, s.servingNamespace(), "config-deployment")
	}
	for _, receiver := range c.readDestinations(s) {
		if server := s.findTable(receiver); server != nil {
			c.askTable(server)
		}
	}
	for _, model := range s.Models {
		if broker := s.findBroker(s.sinkDestination(model)); broker.isInMemory() {
			s.FilterLog = c.readFilterLog(broker)
			break
		}
	}
	c.reads.Wait()
	c.awaitArrivals(s)

	return s, ctx.Err()
}

// fatalError returns an error if neither Deployments nor Knative Services could be listed.
func (s *Snapshot) fatalError() error {
	if s.KnativeServices.Err != nil || s.KnativeServices.IsAbsent {
		return s.Deployments.Err
	}
	return nil
}

// collector runs reads in parallel. Each read writes only to its own destination.
type collector struct {
	ctx     context.Context
	cluster Cluster
	reads   sync.WaitGroup
	// versions is readVersions, which it calls only once.
	versions func() (map[string][]string, error)
	// forwards is a semaphore for the port forwards.
	forwards chan struct{}
}

func newCollector(ctx context.Context, cluster Cluster) *collector {
	c := &collector{ctx: ctx, cluster: cluster, forwards: make(chan struct{}, maxForwards)}
	c.versions = sync.OnceValues(c.readVersions)
	return c
}

// readKnownObjects reads the installation and the models' namespace, and waits for them.
func (c *collector) readKnownObjects(s *Snapshot) {
	c.readInstallation(s)
	c.readModels(s)
	c.readNamespace(s, s.Namespace)
	c.reads.Wait()
}

// readModels starts to read the objects that findModels needs.
func (c *collector) readModels(s *Snapshot) {
	if s.Namespace != allNamespaces {
		get(c, &s.NamespaceObject, resource{"", "v1", "namespaces"}, "", s.Namespace)
		get(c, &s.LLMSettings, resource{"", "v1", "configmaps"}, s.Namespace, llmConfigName)
	}
	c.readManagedModels(s)
	listSelected(c, &s.Revisions, resource{"serving.knative.dev", "v1", "revisions"}, s.Namespace,
		withLabels("serving.knative.dev/routingState!=reserve"))
	list(c, &s.LLMServices, resource{kserveGroup, "v1alpha2", "llminferenceservices"}, s.Namespace)
	list(c, &s.Pods, resource{"", "v1", "pods"}, s.Namespace)
	listSelected(c, &s.Deployments, resource{"apps", "v1", "deployments"}, s.Namespace,
		withLabels("!"+revisionLabelKey))
	list(c, &s.StatefulSets, resource{"apps", "v1", "statefulsets"}, s.Namespace)
	c.readKServe(s)
}

func (c *collector) readInstallation(s *Snapshot) {
	c.reads.Go(func() {
		versions, _ := c.versions() // A read that depends on them reports the error.
		s.Groups = slices.Collect(maps.Keys(versions))
	})
	c.reads.Go(func() {
		s.Version.Value = new(version.Info)
		if err := c.read(c.ctx, "/version", nil, s.Version.Value); err != nil {
			s.Version = Item[version.Info]{Err: &readError{action: "get /version", err: err}}
		}
	})
	c.reads.Go(func() {
		s.System = readList[appsv1.Deployment](c, resource{"apps", "v1", "deployments"}, allNamespaces,
			withLabels(systemSelector()))
		s.LoggerConfig = readConfig(c, s, config.LoggerConfigName, config.NewLoggerFromConfigMap)
		s.config = config.FromContextOrDefaults(context.Background())
		s.config.Logger = cmp.Or(s.LoggerConfig.Value, s.config.Logger)
	})
}

// readConfig parses a ConfigMap in the namespace of the control plane, which ignores any copy elsewhere.
func readConfig[T any](c *collector, s *Snapshot, name string, parse func(*corev1.ConfigMap) (*T, error)) Item[T] {
	found := readList[corev1.ConfigMap](c, resource{"", "v1", "configmaps"}, s.systemNamespace(),
		url.Values{"fieldSelector": {"metadata.name=" + name}})
	if len(found.Items) == 0 {
		return Item[T]{Err: cmp.Or(found.Err, s.System.Err)} // Without the Deployments, the namespace is a guess.
	}
	value, err := parse(&found.Items[0])
	if err != nil {
		return Item[T]{Err: fmt.Errorf("parse ConfigMap %s: %w", name, err)}
	}
	return Item[T]{Value: value}
}

func (c *collector) readManagedModels(s *Snapshot) {
	listEach(c, &s.ClusterBindings, resource{bindings.GroupName, "v1beta1", "clusterloggerbindings"}, "")
	listEach(c, &s.Bindings, resource{bindings.GroupName, "v1beta1", "loggerbindings"}, s.Namespace)
	listEach(c, &s.InferenceServices, resource{serving.GroupName, "v1beta1", "inferenceservices"}, s.Namespace)
	list(c, &s.KnativeServices, resource{"serving.knative.dev", "v1", "services"}, s.Namespace)
}

// allNamespaces is passed in place of a namespace name to list a resource in every namespace.
const allNamespaces = "all namespaces"

func withLabels(selector string) url.Values {
	return url.Values{"labelSelector": {selector}}
}

type resource struct {
	group, version, plural string
}

// path returns the path of a list, or of an object if name is set. namespace is empty for a cluster-scoped resource.
func (r resource) path(namespace, name string) string {
	prefix := path.Join("/apis", r.group, r.version)
	if r.group == "" {
		prefix = path.Join("/api", r.version)
	}
	if namespace != "" && namespace != allNamespaces {
		prefix = path.Join(prefix, "namespaces", namespace)
	}
	return path.Join(prefix, r.plural, name)
}

// action describes a read in the terms of RBAC.
func (r resource) action(verb, namespace string) string {
	action := verb + " " + r.plural
	if r.group != "" {
		action += "." + r.group
	}
	if namespace != "" {
		action += " in " + namespace
	}
	return action
}

// readError is a read that failed.
type readError struct {
	// action is the right that the read needs: "list pods in demo".
	action string
	err    error
}

func (e *readError) Error() string {
	if errors.Is(e.err, context.DeadlineExceeded) {
		return fmt.Sprintf("cannot %s: no answer in time", e.action)
	}
	return fmt.Sprintf("cannot %s: %v", e.action, e.err)
}

func (e *readError) Unwrap() error { return e.err }

// IsReadError reports whether err is a failed read of the cluster.
func IsReadError(err error) bool {
	_, isRead := errors.AsType[*readError](err)
	return isRead
}

// list lists a resource in the background. c.reads tracks its completion.
func list[T any](c *collector, into *List[T], r resource, namespace string) {
	listSelected(c, into, r, namespace, nil)
}

// listSelected starts to list the objects that the selectors in query match, in pages.
func listSelected[T any](c *collector, into *List[T], r resource, namespace string, query url.Values) {
	c.reads.Go(func() { *into = readList[T](c, r, namespace, query) })
}

func readList[T any](c *collector, r resource, namespace string, query url.Values) List[T] {
	items, isAbsent, err := listServed[T](c, r, namespace, query)
	switch {
	case isAbsent:
		return List[T]{IsAbsent: true}
	case err == nil:
		return List[T]{Items: items}
	default:
		return List[T]{Err: &readError{action: r.action("list", namespace), err: err}}
	}
}

// get reads an object in the background. c.reads tracks its completion.
func get[T any](c *collector, into *Item[T], r resource, namespace, name string) {
	c.reads.Go(func() {
		value := new(T)
		err := c.read(c.ctx, r.path(namespace, name), nil, value)
		switch {
		case err == nil:
			into.Value = value
		case !apierrors.IsNotFound(err):
			into.Err = &readError{action: r.action("get", namespace), err: err}
		}
	})
}

func (c *collector) read(ctx context.Context, path string, query url.Values, into any) error {
	ctx, cancel := context.WithTimeout(ctx, apiTimeout)
	defer cancel()
	return c.cluster.Get(ctx, path, query, into)
}

// readPod gets a path from a port of a pod. Pass an error to [unread] to turn it into a result.
func (c *collector) readPod(pod *corev1.Pod, port int, path string) ([]byte, error) {
	c.forwards <- struct{}{}
	defer func() { <-c.forwards }()
	ctx, cancel := context.WithTimeout(c.ctx, podTimeout)
	defer cancel()

	body, err := c.cluster.GetFromPod(ctx, pod.Namespace, pod.Name, port, path)
	switch {
	case apierrors.IsForbidden(err):
		return nil, &readError{action: "create pods/portforward in " + pod.Namespace, err: err}
	case err != nil:
		return nil, &readError{action: fmt.Sprintf("read %s of pod %s", path, pod.Name), err: err}
	}
	return body, nil
}

// errNoAdminPort is the error of an agent that cannot be asked.
var errNoAdminPort = errors.New("the sidecar has no status port")

// askAgents reads the status of up to limit sidecars in the background. It picks them round-robin across the models.
func (c *collector) askAgents(models []*Model, limit int) {
	asked := 0
	for i, hasMore := 0, true; hasMore; i++ {
		hasMore = false
		for _, model := range models {
			// One running pod shows the settings. Terminating pods are next, because their events may soon be lost.
			first := min(1, len(model.Agents))
			agents := slices.Concat(model.Agents[:first], model.terminating, model.Agents[first:])
			if i >= len(agents) {
				continue
			}
			hasMore = true
			switch agent := agents[i]; {
			case agent.AdminPort == 0:
				agent.Err = errNoAdminPort
			case asked == limit:
				agent.Err = errNotAsked
			default:
				asked++
				c.reads.Go(func() { agent.Status, agent.Err = c.askAgent(agent) })
			}
		}
	}
}

func (c *collector) askAgent(agent *Agent) (*admin.Status, error) {
	body, err := c.readPod(agent.Pod, agent.AdminPort, "/status")
	if err != nil {
		return nil, err
	}
	status := new(admin.Status)
	if err := json.Unmarshal(body, status); err != nil {
		return nil, fmt.Errorf("decode /status of pod %s: %w", agent.Pod.Name, err)
	}
	return status, nil
}
