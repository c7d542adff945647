/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
)

// router stands in for llm-d's routing sidecar. If a request names a prefill pod, it calls that pod first. Only if the
// prefill succeeds does vLLM get the request, with kv_transfer_params added.
type router struct {
	scheme  string
	client  *http.Client
	decoder http.Handler
}

func newRouter(scheme, vllmPort string) *router {
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	decoder := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: scheme, Host: "127.0.0.1:" + vllmPort})
	decoder.Transport = transport
	return &router{scheme: scheme, client: &http.Client{Transport: transport}, decoder: decoder}
}

func (rt *router) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if prefiller := r.Header.Get("X-Prefiller-Host-Port"); prefiller != "" {
		body, err := rt.prefill(r, prefiller)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		r.ContentLength = int64(len(body))
	}
	rt.decoder.ServeHTTP(w, r)
}

// prefill sends the request to the prefill pod, and returns the body for vLLM.
func (rt *router) prefill(r *http.Request, prefiller string) ([]byte, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, fmt.Errorf("read the request: %w", err)
	}
	prefillURL := rt.scheme + "://" + prefiller + r.URL.Path
	req, err := http.NewRequestWithContext(r.Context(), r.Method, prefillURL, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("create the prefill request: %w", err)
	}
	resp, err := rt.client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("call the prefill pod: %w", err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the prefill pod responded with %s", resp.Status)
	}

	var fields map[string]any
	if err := json.Unmarshal(body, &fields); err != nil {
		return nil, fmt.Errorf("decode the request: %w", err)
	}
	fields["kv_transfer_params"] = map[string]any{"do_remote_prefill": true}
	return json.Marshal(fields)
}
