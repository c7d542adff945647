/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"bytes"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replayable"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

// PlaceholderURL stands for a model whose URL is unknown.
const PlaceholderURL = "http://my-model"

var dnsLabel = regexp.MustCompile(`^[a-z0-9-]+$`)

// ModelURL returns the base URL at which the model of an exchange takes requests. That is the URL of its running agent
// if models has one, else the name of its Kubernetes Service, else [PlaceholderURL].
func ModelURL(models []table.Model, x *table.Exchange) string {
	if model := findModel(models, x); model.AgentURL != "" {
		return model.AgentURL
	}

	name := x.Source
	if strings.Contains(name, "/") {
		// Use the service's name, because KServe's logger sets the source to a URL that works only within the pod.
		name = x.Service
	}
	// Accept only plain DNS labels, so that the sender of an event cannot point the URL outside the cluster.
	if !dnsLabel.MatchString(name) || !dnsLabel.MatchString(x.Namespace) {
		return PlaceholderURL
	}
	return "http://" + name + "." + x.Namespace + ".svc"
}

// IsSameModel reports whether target leads to the model that served an exchange. An IP address or a loopback name is
// looked up in models. Any other host is taken for the name of a Kubernetes Service. No name is resolved. A server
// can have several models: see [RenamesModel].
func IsSameModel(models []table.Model, x *table.Exchange, target *url.URL) bool {
	host := normalizedHost(target)
	if !egress.IsLoopback(host) && net.ParseIP(host) == nil {
		return isServiceHost(host, x.Service, x.Namespace) || isServiceHost(host, x.Source, x.Namespace)
	}

	isTarget := func(rawURL string) bool {
		known, err := url.Parse(rawURL)
		return err == nil && isSameEndpoint(known, target)
	}
	model := findModel(models, x)
	return isTarget(model.AgentURL) || slices.ContainsFunc(model.ServerURLs, isTarget)
}

// RenamesModel reports whether an Endpoint.Model makes the request of an exchange ask for another model than it did. It
// is false for a request that names no model, which is sent unchanged.
func RenamesModel(x *table.Exchange, name string) bool {
	if name == "" || name == x.Model {
		return false
	}
	body := x.RequestBody().Data
	renamedPath, renamedBody := replayable.WithModel(x.Path, body, name)
	return renamedPath != x.Path || !bytes.Equal(renamedBody, body)
}

// findModel returns the model that served an exchange, or the zero Model if it is not in models.
func findModel(models []table.Model, x *table.Exchange) table.Model {
	for _, model := range models {
		if model.Namespace == x.Namespace && model.Source == x.Source {
			return model
		}
	}
	return table.Model{}
}

// isServiceHost matches NAME, NAME.NAMESPACE and NAME-NAMESPACE, which KServe uses without Knative. The last two may be
// followed by any domain.
func isServiceHost(host, name, namespace string) bool {
	labels := strings.SplitN(host, ".", 3)
	if labels[0] == name+"-"+namespace {
		return true
	}
	isSameNamespace := len(labels) == 1 || namespace == "" || labels[1] == namespace
	return labels[0] == name && isSameNamespace
}

func isSameEndpoint(a, b *url.URL) bool {
	areLoopback := egress.IsLoopback(normalizedHost(a)) && egress.IsLoopback(normalizedHost(b))
	isSameHost := areLoopback || normalizedHost(a) == normalizedHost(b)
	return isSameHost && egress.Port(a) == egress.Port(b)
}

func normalizedHost(u *url.URL) string {
	return strings.TrimSuffix(strings.ToLower(u.Hostname()), ".")
}
