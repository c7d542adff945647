/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package settingsserver

import (
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"io"
	"net"
	"strings"
	"testing"

	"go.uber.org/zap"
	"k8s.io/client-go/tools/cache"
	"knative.dev/pkg/logging"
	servingv1listers "knative.dev/serving/pkg/client/listers/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/inject/settingsroot"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// slowLister blocks lookups in the namespace "slow" until release is closed.
type slowLister struct {
	servingv1listers.ServiceLister
	release chan struct{}
}

func (l slowLister) Services(namespace string) servingv1listers.ServiceNamespaceLister {
	if namespace == "slow" {
		<-l.release
	}
	return l.ServiceLister.Services(namespace)
}

func TestOneClientCannotBlockOthers(t *testing.T) {
	const clientAddress = "127.0.0.2"
	root := settingsroot.Root{PrivateKey: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))}
	pollIn := func(namespace string) string {
		credentials := base64.StdEncoding.EncodeToString([]byte("sidecar:" + root.PollKey(namespace)))
		return "GET /" + namespace + "/iris HTTP/1.1\r\nHost: settings\r\nAuthorization: Basic " + credentials + "\r\n\r\n"
	}
	tests := []struct {
		name         string
		sent         string
		agentAddress string
	}{
		{"idle", "", "127.0.0.3"},
		{"idle at the agent's address", "", clientAddress},
		{"slow at the agent's address", "GET /models/iris HTTP/1.1\r\nHo", clientAddress},
		{"flood", pollIn("slow"), "127.0.0.3"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			lister := slowLister{
				ServiceLister: servingv1listers.NewServiceLister(cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)),
				release:       make(chan struct{}),
			}
			server := &Server{ConfigStore: fixedRoot(root), ServiceLister: lister}

			ctx, cancel := context.WithCancel(logging.WithLogger(t.Context(), zap.NewNop().Sugar()))
			result := make(chan error, 1)
			go func() { result <- server.serve(ctx, listener) }()
			defer func() {
				close(lister.release)
				cancel()
				if err := <-result; err != nil {
					t.Errorf("serve: %v", err)
				}
			}()

			address := listener.Addr().String()
			agenttest.HoldConnections(t, clientAddress, address, maxConnections+100, test.sent)
			response, err := io.ReadAll(agenttest.HoldConnections(t, test.agentAddress, address, 1, pollIn("models"))[0])

			// Only the lookup responds with 404.
			if !strings.HasPrefix(string(response), "HTTP/1.1 404") {
				t.Errorf("got response %q and error %v, want status 404", response, err)
			}
			if server.dropped.Load() == 0 {
				t.Error("got no dropped connections")
			}
		})
	}
}
