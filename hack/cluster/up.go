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

// up starts the cluster with the given add-ons and returns when everything is ready. It is
// idempotent and resumes from any state. Installed add-ons that are not listed are left unchanged.
func up(ctx context.Context, cfg clusterConfig, addons ...addon) error {
	if err := runPreflightChecks(cfg.layout); err != nil {
		return err
	}
	if err := checkMode(cfg); err != nil {
		return err
	}
	if err := ensureCondaPackages(ctx, cfg.layout); err != nil {
		return err
	}
	if err := ensureDebianPackages(ctx, cfg.layout); err != nil {
		return err
	}
	for _, build := range goBuilds {
		if err := build.run(ctx, cfg.layout); err != nil {
			return err
		}
	}

	err := startCluster(ctx, cfg, addons)
	if err != nil && ctx.Err() == nil {
		printDiagnostics(ctx, cfg)
	}
	return err
}

// startCluster starts Kubernetes and deploys the add-ons. The binaries must already be built.
func startCluster(ctx context.Context, cfg clusterConfig, addons []addon) error {
	err := runStep("starting Kubernetes", noEstimate, func() error {
		return startKubernetes(ctx, cfg)
	})
	if err != nil {
		return err
	}

	for _, a := range addons {
		if err := a.deploy(ctx, cfg); err != nil {
			return err
		}
	}
	return nil
}

// startKubernetes starts the node process if necessary, waits until the Node is Ready, and creates
// the cluster's DNS and ingress Services and its PersistentVolumes.
func startKubernetes(ctx context.Context, cfg clusterConfig) error {
	if err := ensureNodeRunning(ctx, cfg); err != nil {
		return err
	}

	// No pod can start without the pause image.
	err := retryWhileNodeRuns(ctx, cfg.layout, time.Minute, func(ctx context.Context) error {
		return pushBootstrapImages(ctx, cfg)
	})
	if err != nil {
		return fmt.Errorf("push base and pause images: %w", err)
	}

	k := newKubectl(cfg.layout)
	err = retryWhileNodeRuns(ctx, cfg.layout, 4*time.Minute, func(ctx context.Context) error {
		return k.wait(ctx, 10*time.Second, "--for=condition=Ready", "node/"+cfg.Name)
	})
	if err != nil {
		return err
	}

	if err := createVolumeDirs(cfg); err != nil {
		return err
	}
	manifests, err := renderSorted("cluster", cfg)
	if err != nil {
		return err
	}
	return k.apply(ctx, joinDocuments(manifests))
}

// checkMode refuses to change the mode of a running cluster: Knative cannot be uninstalled, and
// KServe looks for it only when it starts.
func checkMode(cfg clusterConfig) error {
	if _, err := findNodePID(cfg.layout); errors.Is(err, errNodeNotRunning) {
		return nil
	}
	mode, err := os.ReadFile(cfg.modeFile())
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}

	runsStandard := string(mode) == "Standard"
	switch {
	case runsStandard && !cfg.standardMode:
		return errors.New(`the running cluster has no Knative: stop it with "make down" first`)
	case !runsStandard && cfg.standardMode:
		return errors.New(`the running cluster has Knative: stop it with "make down" first`)
	}
	return nil
}

func ensureNodeRunning(ctx context.Context, cfg clusterConfig) error {
	_, err := findNodePID(cfg.layout)
	if err == nil {
		return nil
	}
	if !errors.Is(err, errNodeNotRunning) {
		return err
	}

	if err := initState(ctx, cfg); err != nil {
		return err
	}
	return startNode(ctx, cfg)
}

// initState creates everything that a new node needs. It first removes the state that a previous
// node left behind, for example after a reboot of the host.
func initState(ctx context.Context, cfg clusterConfig) error {
	if err := down(ctx, cfg); err != nil {
		return err
	}

	// Truncate the logs of the previous node's daemons.
	for _, d := range nodeDaemons(cfg) {
		if err := writeFileAtomic(cfg.logFile(d.name), nil, 0o644); err != nil {
			return err
		}
	}

	return errors.Join(
		createCgroups(cfg.Name),
		generateCertificates(cfg),
		writeKubeconfigs(cfg),
		writeDaemonConfigs(cfg),
		writeFileAtomic(cfg.modeFile(), []byte(cfg.DeploymentMode()), 0o644),
	)
}

// createVolumeDirs creates the hostPath directories of the PersistentVolumes. They are
// world-writable because containers may run as any user.
func createVolumeDirs(cfg clusterConfig) error {
	for _, id := range cfg.VolumeIDs() {
		dir := filepath.Join(cfg.DataDir("volumes"), id)
		if err := os.MkdirAll(dir, 0o777); err != nil {
			return err
		}
		// MkdirAll is subject to the umask.
		if err := os.Chmod(dir, 0o777); err != nil {
			return err
		}
	}
	return nil
}

// shellExports returns the export statements that point a shell at the cluster. They prepend the
// cluster's binaries to PATH unless currentPath already contains them.
func shellExports(cfg clusterConfig, currentPath string) string {
	var script strings.Builder
	export := func(name, value string) {
		fmt.Fprintf(&script, "export %s=%s\n", name, shellQuote(value))
	}

	export("KUBECONFIG", cfg.KubeconfigFile("admin"))
	for _, variable := range koEnv(cfg) {
		name, value, _ := strings.Cut(variable, "=")
		export(name, value)
	}
	export("SIDENOTE_INGRESS", cfg.ingressURL())

	if !slices.Contains(filepath.SplitList(currentPath), cfg.binDir()) {
		fmt.Fprintf(&script, "export PATH=%s:\"$PATH\"\n", shellQuote(cfg.binDir()))
	}
	return script.String()
}

// shellQuote quotes s as a single literal shell word.
func shellQuote(s string) string {
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
