/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// up brings the cluster up with some platforms, from whatever state it is in,
// and returns once all of it is ready. It leaves a platform alone that it isn't
// told of.
func up(ctx context.Context, s settings, platforms ...platform) error {
	if err := unfit(s); err != nil {
		return err
	}
	if err := ensureDebianPrograms(ctx, s.layout); err != nil {
		return err
	}
	for _, b := range builds {
		if err := b.run(ctx, s.layout); err != nil {
			return err
		}
	}
	err := buildAndStart(ctx, s, platforms)
	if err != nil && ctx.Err() == nil {
		diagnose(ctx, s)
	}
	return err
}

// buildAndStart does what comes once the programs are there.
func buildAndStart(ctx context.Context, s settings, platforms []platform) error {
	if err := stage("starting Kubernetes", "", func() error { return startKubernetes(ctx, s) }); err != nil {
		return err
	}
	k := newKubectl(s.layout)
	for _, f := range platforms {
		if err := f.bringUp(ctx, s, k); err != nil {
			return err
		}
	}
	return nil
}

// makeVolumes makes the folders of the PersistentVolumes. Containers of any user
// write there.
func makeVolumes(s settings) error {
	for _, number := range s.Volumes() {
		folder := filepath.Join(s.data("volumes"), number)
		if err := errors.Join(os.MkdirAll(folder, 0o777), os.Chmod(folder, 0o777)); err != nil {
			return err
		}
	}
	return nil
}

// startKubernetes starts a node unless one runs, and waits until it is ready.
func startKubernetes(ctx context.Context, s settings) error {
	_, err := nodeProcess(s.layout)
	if errors.Is(err, errNoNode) {
		if err = makeState(ctx, s); err == nil {
			err = startNode(ctx, s)
		}
	}
	if err != nil {
		return err
	}
	// The node's pods need the pause image.
	if err := awaitOnNode(ctx, s.layout, time.Minute, func(ctx context.Context) error { return pushImages(ctx, s) }); err != nil {
		return fmt.Errorf("the base images: %w", err)
	}
	return awaitOnNode(ctx, s.layout, 4*time.Minute, func(ctx context.Context) error {
		return newKubectl(s.layout).wait(ctx, 10*time.Second, "--for=condition=Ready", "node/"+s.Name)
	})
}

// makeState makes what a new node needs. It first removes what an earlier one
// left, such as at a restart of the machine.
func makeState(ctx context.Context, s settings) error {
	if err := down(ctx, s); err != nil {
		return err
	}
	for _, d := range daemons(s) {
		if err := writeFile(s.log(d.name), nil, 0o644); err != nil {
			return err
		}
	}
	return errors.Join(makeCgroups(s.Name), makeCertificates(s), writeKubeconfigs(s), writeConfiguration(s), makeVolumes(s))
}

// exports is what a shell has to know of the cluster.
func exports(s settings, path string) string {
	var b strings.Builder
	export := func(name, value string) { fmt.Fprintf(&b, "export %s=%s\n", name, quote(value)) }
	export("KUBECONFIG", s.kubeconfig("admin"))
	for _, setting := range koEnvironment(s) {
		name, value, _ := strings.Cut(setting, "=")
		export(name, value)
	}
	export("SIDENOTE_INGRESS", s.ingressURL())
	bin := filepath.Dir(s.bin("kubectl"))
	if !slices.Contains(filepath.SplitList(path), bin) {
		fmt.Fprintf(&b, "export PATH=%s:\"$PATH\"\n", quote(bin))
	}
	return b.String()
}

// quote makes a shell take a text as it is.
func quote(text string) string {
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
