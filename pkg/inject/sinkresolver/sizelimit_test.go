/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sinkresolver

import (
	"context"
	"errors"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/fake"
	clienttesting "k8s.io/client-go/testing"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/client/injection/ducks/duck/v1/addressable"
)

var brokerRef = &duckv1.KReference{
	APIVersion: "eventing.knative.dev/v1", Kind: "Broker", Namespace: "models", Name: "default",
}

func newBroker(class, channelKind, version string) *unstructured.Unstructured {
	return &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": brokerRef.APIVersion, "kind": brokerRef.Kind,
		"metadata": map[string]any{
			"namespace": brokerRef.Namespace, "name": brokerRef.Name, "resourceVersion": version,
			"annotations": map[string]any{"eventing.knative.dev/broker.class": class},
		},
		"status": map[string]any{"annotations": map[string]any{
			"knative.dev/channelKind": channelKind, "knative.dev/channelName": "default-kne-trigger",
		}},
	}}
}

func TestWhichSinksHaveASizeLimit(t *testing.T) {
	for _, test := range []struct {
		class, channelKind string
		want               bool
	}{
		{"MTChannelBasedBroker", "KafkaChannel", true},
		{"MTChannelBasedBroker", "NatsJetStreamChannel", true},
		{"MTChannelBasedBroker", "InMemoryChannel", false},
		{"MTChannelBasedBroker", "", false},
		{"NatsJetStreamBroker", "", true},
		{"Kafka", "", false},
	} {
		client := fake.NewSimpleDynamicClient(runtime.NewScheme(), newBroker(test.class, test.channelKind, "1"))
		if got := NewUncached(t.Context(), client).hasSizeLimit(brokerRef); got != test.want {
			t.Errorf("%+v: got %t", test, got)
		}
	}

	resolver := NewUncached(t.Context(), fake.NewSimpleDynamicClient(runtime.NewScheme()))
	if resolver.hasSizeLimit(brokerRef) {
		t.Error("got a limit for a Broker that does not exist")
	}
	// A KafkaChannel itself answers 503, from which the sidecar learns its real limit.
	for kind, want := range map[string]bool{"NatsJetStreamChannel": true, "KafkaChannel": false, "InMemoryChannel": false} {
		ref := &duckv1.KReference{APIVersion: "messaging.knative.dev/v1alpha1", Kind: kind}
		if got := resolver.hasSizeLimit(ref); got != want {
			t.Errorf("%s: got %t, want %t", kind, got, want)
		}
	}
}

func TestGenericChannelHasTheLimitOfItsImplementation(t *testing.T) {
	channelRef := &duckv1.KReference{
		APIVersion: "messaging.knative.dev/v1", Kind: "Channel", Namespace: brokerRef.Namespace, Name: "default-kne-trigger",
	}
	for kind, want := range map[string]struct{ channel, broker bool }{
		"NatsJetStreamChannel": {true, true}, "KafkaChannel": {false, true}, "InMemoryChannel": {}, "": {},
	} {
		channel := &unstructured.Unstructured{Object: map[string]any{
			"apiVersion": channelRef.APIVersion, "kind": channelRef.Kind,
			"metadata": map[string]any{
				"namespace": channelRef.Namespace, "name": channelRef.Name, "resourceVersion": "2", "uid": "channel",
			},
			"status": map[string]any{"channel": map[string]any{"kind": kind}},
		}}
		client := fake.NewSimpleDynamicClient(runtime.NewScheme(), channel, newBroker("MTChannelBasedBroker", "Channel", "1"))
		resolver := NewUncached(t.Context(), client)
		if got := resolver.hasSizeLimit(channelRef); got != want.channel {
			t.Errorf("a Channel on %q: got %t, want %t", kind, got, want.channel)
		}
		if got := resolver.hasSizeLimit(brokerRef); got != want.broker {
			t.Errorf("a Broker on a Channel on %q: got %t, want %t", kind, got, want.broker)
		}
	}
}

func TestChannelIsReadOnceForEachVersionOfABroker(t *testing.T) {
	var broker *unstructured.Unstructured
	var apiErr error
	newClient := func(err *error) *fake.FakeDynamicClient {
		client := fake.NewSimpleDynamicClient(runtime.NewScheme())
		client.PrependReactor("get", "brokers", func(clienttesting.Action) (bool, runtime.Object, error) {
			return true, broker, *err
		})
		return client
	}
	informers, apiServer := uncachedFactory{newClient(new(error))}, newClient(&apiErr)
	ctx := context.WithValue(t.Context(), addressable.Key{}, informers)
	hasSizeLimit := newSizeLimitFunc(ctx, func(context.Context) dynamic.Interface { return apiServer })

	for i, step := range []struct {
		channelKind, version string
		err                  error
		want                 bool
		wantReads            int
	}{
		{"", "1", nil, false, 1},
		{"KafkaChannel", "2", nil, true, 2},
		{"KafkaChannel", "2", nil, true, 2},
		{"InMemoryChannel", "3", errors.New("unavailable"), true, 3},
		{"InMemoryChannel", "3", nil, false, 4},
	} {
		broker, apiErr = newBroker("MTChannelBasedBroker", step.channelKind, step.version), step.err
		if got, reads := hasSizeLimit(brokerRef), len(apiServer.Actions()); got != step.want || reads != step.wantReads {
			t.Errorf("step %d: got %t after %d reads, want %t after %d", i, got, reads, step.want, step.wantReads)
		}
	}
}
