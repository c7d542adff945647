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
)

// A third of the code that Traefik compiles is cloud SDKs, which its ACME library, lego, uses for
// DNS challenges. This cluster never requests certificates, so Traefik is built against a copy of
// lego whose list of DNS providers is empty. The rest of the copy is unmodified.

const legoModule = "github.com/go-acme/lego/v4"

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

// generateTraefikModfile copies go.mod and go.sum from third_party/traefik and adds a replace
// directive for the patched lego. It returns the path of the new go.mod.
func generateTraefikModfile(ctx context.Context, l layout) (string, error) {
	legoDir, err := writePatchedLego(ctx, l)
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
	cacheDir, err := downloadModule(ctx, l.moduleDir("traefik"), legoModule)
	if err != nil {
		return "", err
	}

	legoDir := l.sourcePath("lego")
	if err := os.RemoveAll(legoDir); err != nil {
		return "", err
	}
	if err := os.CopyFS(legoDir, os.DirFS(cacheDir)); err != nil {
		return "", fmt.Errorf("copy lego: %w", err)
	}

	providersFile := filepath.Join(legoDir, "providers", "dns", "zz_gen_dns_providers.go")
	if err := writeFileAtomic(providersFile, []byte(dnsProvidersStub), 0o644); err != nil {
		return "", err
	}
	return legoDir, nil
}
