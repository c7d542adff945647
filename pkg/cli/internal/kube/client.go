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
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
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

// podPath returns the API path /api/v1/namespaces/NAMESPACE/pods, followed by segments such as a pod's name and
// "portforward". An empty namespace means all namespaces.
func podPath(namespace string, segments ...string) (string, error) {
	all := append([]string{"pods"}, segments...)
	if namespace != "" {
		all = append([]string{"namespaces", namespace}, all...)
	}
	for _, segment := range all {
		if segment == "" || len(rest.IsValidPathSegmentName(segment)) > 0 {
			return "", fmt.Errorf("invalid name %q", segment)
		}
	}
	return "/api/v1/" + strings.Join(all, "/"), nil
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
	body, _ := response.Raw() // Its error is the one that Error has reported.
	if raw, isRaw := result.(*[]byte); isRaw {
		*raw = body
		return nil
	}
	// This form reads the body only once. Its errors can quote a value, so json.Unmarshal reports them.
	if DecodeWithPaths(body, result) == nil {
		return nil
	}
	if err := json.Unmarshal(body, result); err != nil {
		return fmt.Errorf("decode %s: %w", path, err)
	}
	return nil
}

// listTablePods lists the pods of table servers. An empty namespace means all namespaces.
func (c *Client) listTablePods(ctx context.Context, namespace string) ([]corev1.Pod, error) {
	path, err := podPath(namespace)
	if err != nil {
		return nil, fmt.Errorf("list pods: %w", err)
	}
	pods, err := List[corev1.Pod](ctx, c.Get, path, url.Values{"labelSelector": {tableSelector}})
	if err != nil {
		return nil, fmt.Errorf("list pods: %w", err)
	}
	return pods, nil
}

// List reads all pages of a list with get, which is [Client.Get] or a wrapper of it.
func List[T any](
	ctx context.Context, get func(context.Context, string, url.Values, any) error, path string, selectors url.Values,
) ([]T, error) {
	var pages [][]T
	query := url.Values{"limit": {pageSize}}
	maps.Copy(query, selectors)
	for {
		var page struct {
			Metadata metav1.ListMeta `json:"metadata"`
			Items    []T             `json:"items"`
		}
		if err := get(ctx, path, query, &page); err != nil {
			return nil, err
		}
		pages = append(pages, page.Items)
		if page.Metadata.Continue == "" {
			return slices.Concat(pages...), nil
		}
		query.Set("continue", page.Metadata.Continue)
	}
}
