/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package kube is the CLI's Kubernetes client. It reads objects and forwards ports, and changes nothing.
//
// It decodes JSON into whichever type the caller names: one of k8s.io/api, or the caller's own for a custom resource.
// client-go's typed clients would link every API group of Kubernetes.
package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/rest"
)

const (
	// requestTimeout bounds a request to the API server, and the setup of a port forward.
	requestTimeout = 30 * time.Second
	pageSize       = "500"
)

// Resource names a kind of object in the API, such as {"apps/v1", "deployments"} or {"v1", "pods"}.
type Resource struct {
	APIVersion string
	Plural     string
}

// Pods is the resource of pods.
var Pods = Resource{APIVersion: "v1", Plural: "pods"}

// path returns the path of a collection, or of what the further segments name in it.
func (r Resource) path(namespace string, segments ...string) (string, error) {
	root := "/api/"
	if strings.Contains(r.APIVersion, "/") {
		root = "/apis/"
	}
	all := append([]string{r.Plural}, segments...)
	if namespace != "" {
		all = append([]string{"namespaces", namespace}, all...)
	}
	for _, segment := range all {
		if segment == "" || len(rest.IsValidPathSegmentName(segment)) > 0 {
			return "", fmt.Errorf("invalid name %q", segment)
		}
	}
	return root + r.APIVersion + "/" + strings.Join(all, "/"), nil
}

// Client reads from one cluster. It is safe for concurrent use, and does not limit its rate. Each request ends after
// 30 seconds.
type Client struct {
	config      *rest.Config
	rest        *rest.RESTClient
	contextName string
	namespace   string
}

// NewClient returns a client for config. Commands use [Flags.NewClient].
func NewClient(config *rest.Config, contextName, namespace string) (*Client, error) {
	scheme := runtime.NewScheme()
	metav1.AddToGroupVersion(scheme, schema.GroupVersion{Version: "v1"})

	config = rest.CopyConfig(config)
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	config.QPS = -1
	config.UserAgent = "sidenote"
	config.WarningHandler = rest.NoWarnings{}
	client, err := rest.UnversionedRESTClientFor(config)
	if err != nil {
		return nil, fmt.Errorf("load kubeconfig: %w", err)
	}
	return &Client{config: config, rest: client, contextName: contextName, namespace: namespace}, nil
}

// Context returns the name of the kubeconfig context.
func (c *Client) Context() string {
	return c.contextName
}

// Namespace returns the value of --namespace, or else the namespace of the context, or else "default".
func (c *Client) Namespace() string {
	return c.namespace
}

// Get decodes the JSON at a path of the API server, such as /version, into result. A result of the type *[]byte
// gets the body undecoded, as a pod's log requires. query may be nil.
func (c *Client) Get(ctx context.Context, path string, query url.Values, result any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	request := c.rest.Get().AbsPath(path).SetHeader("Accept", "application/json")
	for name := range query {
		request.Param(name, query.Get(name))
	}
	response := request.Do(ctx)
	if err := response.Error(); err != nil {
		return err
	}
	body, err := response.Raw()
	if err != nil {
		return err
	}
	if raw, isRaw := result.(*[]byte); isRaw {
		*raw = body
		return nil
	}
	if err := json.Unmarshal(body, result); err != nil {
		return fmt.Errorf("decode %s: %w", path, err)
	}
	return nil
}

// List returns the objects that match a label selector, which may be empty. An empty namespace means all.
func List[T any](ctx context.Context, c *Client, resource Resource, namespace, selector string) ([]T, error) {
	path, err := resource.path(namespace)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", resource.Plural, err)
	}
	query := url.Values{"limit": {pageSize}}
	if selector != "" {
		query.Set("labelSelector", selector)
	}

	var objects []T
	for {
		var page struct {
			Metadata metav1.ListMeta `json:"metadata"`
			Items    []T             `json:"items"`
		}
		if err := c.Get(ctx, path, query, &page); err != nil {
			return nil, fmt.Errorf("list %s: %w", resource.Plural, err)
		}
		objects = append(objects, page.Items...)
		if page.Metadata.Continue == "" {
			return objects, nil
		}
		query.Set("continue", page.Metadata.Continue)
	}
}
