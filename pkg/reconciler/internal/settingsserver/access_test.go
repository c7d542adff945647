/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package settingsserver

import (
	"context"
	"crypto/ed25519"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingv1listers "knative.dev/serving/pkg/client/listers/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/settingsroot"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

type fixedRoot settingsroot.Root

func (r fixedRoot) ToContext(ctx context.Context) context.Context {
	return settingsroot.ToContext(ctx, settingsroot.Root(r))
}

func TestPollShowsThePasswordOfItsURL(t *testing.T) {
	root := settingsroot.Root{PrivateKey: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))}
	services := cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
	if err := services.Add(&servingv1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "models", Name: "iris"}}); err != nil {
		t.Fatal(err)
	}
	server := &Server{
		ConfigStore:   fixedRoot(root),
		ServiceLister: servingv1listers.NewServiceLister(services),
		Builder:       &Builder{TrustBundles: new(TrustBundles)},
		SettingsFunc: func(context.Context, *Builder, *servingv1.Service, v1beta1.Problems) (*agentconfig.Settings, error) {
			return &agentconfig.Settings{Service: "iris"}, nil
		},
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = server.serve(t.Context(), listener) }()

	const off = `200 "\"off\": true\n"`
	for address, want := range map[string]string{
		"sidecar:" + root.PollKey("models") + "@%s/models/iris":   `200 "older: {}\nservice: iris\n"`,
		"sidecar:" + root.PollKey("models") + "@%s/models/absent": `404 ""`,
		"sidecar:" + root.PollKey("other") + "@%s/models/iris":    `401 ""`,
		"sidecar:" + root.PollKey("other") + "@%s/models/absent":  `401 ""`,
		"%s/models/iris":   off,
		"%s/models/absent": off,
		"%s/absent/absent": off,
	} {
		response, err := http.Get("http://" + fmt.Sprintf(address, listener.Addr()))
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		if got := fmt.Sprintf("%d %q", response.StatusCode, body); err != nil || got != want {
			t.Errorf("%s: got %s (%v), want %s", address, got, err, want)
		}
		if etag := response.Header.Get("ETag"); (etag == agentconfig.KeylessETag) != (want == off) {
			t.Errorf("%s: got the ETag %s", address, etag)
		}
	}
}
