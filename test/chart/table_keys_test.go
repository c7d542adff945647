/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package chart

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	helmchart "helm.sh/helm/v4/pkg/chart"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/engine"
	"k8s.io/client-go/rest"
)

const signingKeysKey = "Secret /sidenote-table-signing-keys"

func shardValues(shards int) string {
	return fmt.Sprintf("{tables: %d, catalog: 'https://catalog.example.com'}", shards)
}

// mountedKeys follows --signing-key of each table server to its Secret, and returns "SECRET/ENTRY" by Deployment.
func mountedKeys(objects objectSet) map[string]string {
	keys := make(map[string]string)
	for name, object := range objects {
		if object["kind"] != "Deployment" {
			continue
		}
		pod := nestedField(object, "spec", "template", "spec")
		container := nestedField(pod, "containers").([]any)[0]
		for _, mount := range nestedField(container, "volumeMounts").([]any) {
			for _, volume := range nestedField(pod, "volumes").([]any) {
				items, _ := nestedField(volume, "secret", "items").([]any)
				if nestedField(volume, "name") != nestedField(mount, "name") || len(items) != 1 {
					continue
				}
				flag := fmt.Sprint("--signing-key=", nestedField(mount, "mountPath"), "/", nestedField(items[0], "path"))
				if slices.Contains(nestedField(container, "args").([]any), any(flag)) {
					keys[name] = fmt.Sprint(nestedField(volume, "secret", "secretName"), "/", nestedField(items[0], "key"))
				}
			}
		}
	}
	return keys
}

func TestEachShardHasItsOwnSigningKey(t *testing.T) {
	const shards = 3
	objects := renderTable(t, shardValues(shards))
	assertField(t, objects[signingKeysKey], "metadata.annotations", map[string]any{"helm.sh/resource-policy": "keep"})

	distinctKeys := make(map[string]bool)
	for deployment, source := range mountedKeys(objects) {
		secret, entry, _ := strings.Cut(source, "/")
		content, _ := base64.StdEncoding.DecodeString(fmt.Sprint(nestedField(objects["Secret /"+secret], "data", entry)))
		block, _ := pem.Decode(content)
		if block == nil {
			t.Fatalf("%s: %s is not PEM", deployment, source)
		}
		key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
		if _, isEd25519 := key.(ed25519.PrivateKey); !isEd25519 {
			t.Fatalf("%s: got %T, %v, want an Ed25519 key", deployment, key, err)
		}
		distinctKeys[string(block.Bytes)] = true
	}
	if len(distinctKeys) != shards {
		t.Errorf("got %d keys, want %d", len(distinctKeys), shards)
	}
}

func TestOwnSigningKeys(t *testing.T) {
	objects := renderTable(t, "signingKeys: {secret: my-keys}")
	if got := mountedKeys(objects)["Deployment /sidenote-table"]; got != "my-keys/shard-0.pem" {
		t.Errorf("got the key %q, want my-keys/shard-0.pem", got)
	}
	if objects[signingKeysKey] != nil {
		t.Error("got generated keys, want none")
	}
}

// upgradeTable renders the chart against an API server that has the signing keys of an earlier rendering.
func upgradeTable(t *testing.T, installed objectSet, valuesYAML string) objectSet {
	t.Helper()
	responses := map[string]any{
		"/api/v1": map[string]any{
			"groupVersion": "v1",
			"resources":    []any{map[string]any{"name": "secrets", "kind": "Secret", "namespaced": true}},
		},
		"/api/v1/namespaces/team-a/secrets/sidenote-table-signing-keys": installed[signingKeysKey],
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if responses[r.URL.Path] == nil {
			w.WriteHeader(http.StatusNotFound)
		} else if err := json.NewEncoder(w).Encode(responses[r.URL.Path]); err != nil {
			t.Error(err)
		}
	}))
	defer server.Close()

	render := func(chart helmchart.Charter, values common.Values) (map[string]string, error) {
		return engine.RenderWithClient(chart, values, &rest.Config{Host: server.URL})
	}
	manifests, err := renderWith(t, render, "sidenote-table", "team-a", valuesYAML)
	if err != nil {
		t.Fatalf("render chart: %v", err)
	}
	return parseManifests(t, manifests)
}

func TestSigningKeysSurviveUpgrades(t *testing.T) {
	installed := renderTable(t, shardValues(1))
	scaledUp := upgradeTable(t, installed, shardValues(2))
	scaledDown := upgradeTable(t, scaledUp, shardValues(1))

	keys := nestedField(scaledUp[signingKeysKey], "data").(map[string]any)
	if len(keys) != 2 || keys["shard-0.pem"] != nestedField(installed[signingKeysKey], "data", "shard-0.pem") {
		t.Errorf("got %d keys, want the installed one and a new one", len(keys))
	}
	assertField(t, scaledDown[signingKeysKey], "data", keys)
}
