/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package settingsserver

import (
	"context"
	"crypto/ed25519"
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
		Revisions:     func(context.Context, *servingv1.Service) ([]servingv1.Revision, error) { return nil, nil },
		SettingsFunc: func(context.Context, *Builder, *servingv1.Service, v1beta1.Problems) (*agentconfig.Settings, error) {
			return new(agentconfig.Settings), nil
		},
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = server.serve(t.Context(), listener) }()

	for userInfo, want := range map[string]int{
		"sidecar:" + root.PollKey("models") + "@": http.StatusOK,
		"sidecar:" + root.PollKey("other") + "@":  http.StatusUnauthorized,
		"":                                        http.StatusUnauthorized,
	} {
		response, err := http.Get("http://" + userInfo + listener.Addr().String() + "/models/iris")
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != want {
			t.Errorf("user %q: got status %d, want %d", userInfo, response.StatusCode, want)
		}
	}
}
