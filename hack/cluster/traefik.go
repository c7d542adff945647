/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// A third of the code that Traefik compiles is cloud SDKs, which its ACME library, lego, uses for
// DNS challenges. This cluster never requests certificates, so Traefik is built against a copy of
// lego whose list of DNS providers is empty. The rest of the copy is unmodified.

const (
	legoModule    = "github.com/go-acme/lego/v4"
	traefikModule = "github.com/traefik/traefik/v3"
)

// dnsProvidersStub replaces lego's generated list of DNS providers.
const dnsProvidersStub = `package dns

import (
	"fmt"

	"github.com/go-acme/lego/v4/challenge"
)

// NewDNSChallengeProviderByName always fails: no providers are compiled in.
func NewDNSChallengeProviderByName(name string) (challenge.Provider, error) {
	return nil, fmt.Errorf("unrecognized DNS provider: %s", name)
}
`

// probeEdits connect Traefik's Knative provider to third_party/traefik/_patch/probe.go, which says why. The
// provider then marks no Ingress as ready by itself.
var probeEdits = []struct{ old, new string }{
	{"p.buildRouters(ctx, ingress)", "p.buildRouters(ctx, withProbeRoutes(ingress))"},
	{"ingressStatuses = append(ingressStatuses, ingress)", ""},
	{"throttledChan := ", "go p.markServedIngresses(ctxPool); throttledChan := "},
}

// generateTraefikModfile copies go.mod and go.sum from third_party/traefik and adds replace
// directives for the patched lego and Traefik. It returns the path of the new go.mod.
func generateTraefikModfile(ctx context.Context, l layout) (string, error) {
	legoDir, err := writePatchedLego(ctx, l)
	if err != nil {
		return "", err
	}
	traefikDir, err := writePatchedTraefik(ctx, l)
	if err != nil {
		return "", err
	}

	moduleDir := l.moduleDir("traefik")
	goMod, err := os.ReadFile(filepath.Join(moduleDir, "go.mod"))
	if err != nil {
		return "", err
	}
	goSum, err := os.ReadFile(filepath.Join(moduleDir, "go.sum"))
	if err != nil {
		return "", err
	}
	goMod = fmt.Appendf(goMod, "\nreplace %s => %s\n", legoModule, legoDir)
	goMod = fmt.Appendf(goMod, "\nreplace %s => %s\n", traefikModule, traefikDir)

	modfile := l.sourcePath("traefik.mod")
	if err := writeFileAtomic(modfile, goMod, 0o644); err != nil {
		return "", err
	}
	if err := writeFileAtomic(l.sourcePath("traefik.sum"), goSum, 0o644); err != nil {
		return "", err
	}
	return modfile, nil
}

// writePatchedLego copies lego from the module cache, removes its DNS providers from the provider
// list, and returns the directory of the copy.
func writePatchedLego(ctx context.Context, l layout) (string, error) {
	legoDir := l.sourcePath("lego")
	if err := copyTraefikModule(ctx, l, legoModule, legoDir); err != nil {
		return "", err
	}

	providersFile := filepath.Join(legoDir, "providers", "dns", "zz_gen_dns_providers.go")
	if err := writeFileAtomic(providersFile, []byte(dnsProvidersStub), 0o644); err != nil {
		return "", err
	}
	return legoDir, nil
}

// writePatchedTraefik copies Traefik from the module cache, applies probeEdits, and returns the
// directory of the copy.
func writePatchedTraefik(ctx context.Context, l layout) (string, error) {
	traefikDir := l.sourcePath("traefik")
	if err := copyTraefikModule(ctx, l, traefikModule, traefikDir); err != nil {
		return "", err
	}
	providerDir := filepath.Join(traefikDir, "pkg", "provider", "kubernetes", "knative")
	if err := os.CopyFS(providerDir, os.DirFS(filepath.Join(l.moduleDir("traefik"), "_patch"))); err != nil {
		return "", fmt.Errorf("add the probe to Traefik: %w", err)
	}

	providerFile := filepath.Join(providerDir, "kubernetes.go")
	content, err := os.ReadFile(providerFile)
	if err != nil {
		return "", err
	}
	source := string(content)
	for _, edit := range probeEdits {
		if strings.Count(source, edit.old) != 1 {
			return "", fmt.Errorf("%s must contain %q once: adapt probeEdits to this Traefik", providerFile, edit.old)
		}
		source = strings.Replace(source, edit.old, edit.new, 1)
	}
	return traefikDir, writeFileAtomic(providerFile, []byte(source), 0o644)
}

// copyTraefikModule replaces dir with a writable copy of a module that third_party/traefik pins.
func copyTraefikModule(ctx context.Context, l layout, module, dir string) error {
	cacheDir, err := downloadModule(ctx, l.moduleDir("traefik"), module)
	if err != nil {
		return err
	}
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := os.CopyFS(dir, os.DirFS(cacheDir)); err != nil {
		return fmt.Errorf("copy %s: %w", module, err)
	}
	return nil
}
