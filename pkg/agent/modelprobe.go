/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

// modelProbe has the fields of a Kubernetes Probe that the agent runs. It skips exec and gRPC probes, and those with a
// named port. The kubelet or queue-proxy sends these to the model server itself.
type modelProbe struct {
	HTTPGet, TCPSocket *probeAction
	TimeoutSeconds     int
}

type probeAction struct {
	Scheme, Host, Path string
	// Port is a float64, or the name of a port.
	Port        any
	HTTPHeaders []struct{ Name, Value string }
}

// parseModelProbes parses Environment.ReadinessProbe, which is a list if Knative probes several containers.
func parseModelProbes(encoded string) (probes []modelProbe, err error) {
	if !strings.HasPrefix(strings.TrimSpace(encoded), "[") {
		encoded = "[" + encoded + "]"
	}
	if err := json.Unmarshal([]byte(encoded), &probes); err != nil {
		return nil, fmt.Errorf("ignoring SERVING_READINESS_PROBE, which must be a probe in JSON: %w", err)
	}
	return probes, nil
}

// run makes one attempt, because the agent's own prober repeats it and counts the successes.
func (p modelProbe) run(ctx context.Context) error {
	action := cmp.Or(p.HTTPGet, p.TCPSocket, &probeAction{})
	port, isNumber := action.Port.(float64)
	if !isNumber {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(max(p.TimeoutSeconds, 1))*time.Second)
	defer cancel()
	address := net.JoinHostPort(cmp.Or(action.Host, "127.0.0.1"), fmt.Sprint(port))
	if p.HTTPGet == nil {
		conn, err := dialForProbe(ctx, "tcp", address)
		if err == nil {
			conn.Close()
		}
		return err
	}

	var protocols http.Protocols
	protocols.SetHTTP1(true)
	status, err := action.get(ctx, address, protocols)
	if err != nil && !strings.EqualFold(action.Scheme, "https") {
		// With Knative's autodetect-http2, the model server may speak only HTTP/2.
		protocols.SetHTTP1(false)
		protocols.SetUnencryptedHTTP2(true)
		status, err = action.get(ctx, address, protocols)
	}
	if failure, hasURL := errors.AsType[*url.Error](err); hasURL {
		return failure.Err // Any pod can read the error, and the URL may have a secret.
	}
	if err == nil && (status < http.StatusOK || status >= http.StatusBadRequest) {
		return fmt.Errorf("status %d", status)
	}
	return err
}

// get sends an HTTP probe. Like the kubelet, it verifies no certificate, and follows no redirect to another host.
func (a *probeAction) get(ctx context.Context, address string, protocols http.Protocols) (status int, err error) {
	target := cmp.Or(a.Scheme, "http") + "://" + address + "/" + strings.TrimPrefix(a.Path, "/")
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return 0, err
	}
	for _, header := range a.HTTPHeaders {
		request.Header.Add(header.Name, header.Value)
	}
	request.Host = cmp.Or(request.Header.Get("Host"), request.Host)
	request.Header.Set("User-Agent", cmp.Or(request.UserAgent(), "kube-probe/"))

	client := http.Client{
		Transport: &http.Transport{
			Protocols:         &protocols,
			DialContext:       dialForProbe,
			DisableKeepAlives: true,
			TLSClientConfig:   &tls.Config{InsecureSkipVerify: true}, //nolint:gosec // The server is in the agent's pod.
		},
		CheckRedirect: func(next *http.Request, via []*http.Request) error {
			const maxRedirects = 10
			if next.URL.Hostname() != request.URL.Hostname() || len(via) > maxRedirects {
				return http.ErrUseLastResponse
			}
			return nil
		},
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, err
	}
	response.Body.Close()
	return response.StatusCode, nil
}

func dialForProbe(ctx context.Context, network, address string) (net.Conn, error) {
	return egress.DialTrusted(ctx, network, address, modelDialTimeout)
}
