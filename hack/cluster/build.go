/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path"
	"runtime"
	"strings"
)

// goBuild describes one go build invocation in a module under third_party.
type goBuild struct {
	// module is the name of the directory under third_party, and of the build stamp.
	module string
	// estimate is the duration of the first build, as shown in the progress log.
	estimate string
	packages []string
	ldflags  string
	// generateModfile, if set, writes a go.mod to use instead of the module's own and returns its path.
	generateModfile func(ctx context.Context, l layout) (string, error)
}

const kubernetesVersion = "1.35.6"

var kubernetesBuild = goBuild{
	module:   "kubernetes",
	estimate: "about 5 min the first time",
	packages: []string{
		"./etcd",
		"k8s.io/kubernetes/cmd/kube-apiserver",
		"k8s.io/kubernetes/cmd/kube-controller-manager",
		"k8s.io/kubernetes/cmd/kube-proxy",
		"k8s.io/kubernetes/cmd/kube-scheduler",
		"k8s.io/kubernetes/cmd/kubectl",
		"k8s.io/kubernetes/cmd/kubelet",
	},
	// Without the -X flags the binaries report v0.0.0, which fails the version checks of clients.
	ldflags: "-s -w" +
		" -X k8s.io/component-base/version.gitVersion=v" + kubernetesVersion +
		" -X k8s.io/component-base/version.gitMajor=1" +
		" -X k8s.io/component-base/version.gitMinor=35",
}

// goBuilds lists all builds in the order in which their binaries are needed.
var goBuilds = []goBuild{
	kubernetesBuild,
	{
		module:   "ko",
		estimate: "about 1 min the first time",
		packages: []string{"github.com/google/ko", "github.com/google/go-containerregistry/cmd/crane"},
		ldflags:  "-s -w",
	},
	{
		module:   "coredns",
		estimate: "under 1 min the first time",
		packages: []string{"."},
		ldflags:  "-s -w",
	},
	{
		module:   "kube-network-policies",
		estimate: "under 1 min the first time",
		packages: []string{"."},
		ldflags:  "-s -w",
	},
	{
		module:          "traefik",
		estimate:        "about 4 min the first time",
		packages:        []string{"github.com/traefik/traefik/v3/cmd/traefik"},
		ldflags:         "-s -w",
		generateModfile: generateTraefikModfile,
	},
}

// goEnv returns the environment for every go and ko invocation. It matches the flags that ko
// compiles with, so all builds share the build cache and each package is compiled once.
func goEnv() []string {
	return []string{"CGO_ENABLED=0", "GOWORK=off", "GOFLAGS=-trimpath -buildvcs=false -gcflags=all=-dwarf=false -ldflags=-w"}
}

// run builds the binaries unless they exist and their inputs are unchanged.
func (b goBuild) run(ctx context.Context, l layout) error {
	stamp, err := b.stamp(l)
	if err != nil {
		return err
	}
	if stampMatches(l, b.module, stamp) && b.binariesExist(l) {
		return nil
	}

	return runStep("building "+strings.Join(b.binaryNames(), ", "), b.estimate, func() error {
		if err := b.compile(ctx, l); err != nil {
			return err
		}
		return writeStamp(l, b.module, stamp)
	})
}

func (b goBuild) compile(ctx context.Context, l layout) error {
	args := []string{"go", "build", "-o", l.binDir() + "/", "-ldflags", b.ldflags}
	if b.generateModfile != nil {
		modfile, err := b.generateModfile(ctx, l)
		if err != nil {
			return err
		}
		args = append(args, "-modfile="+modfile)
	}

	return command{
		args:    append(args, b.packages...),
		dir:     l.moduleDir(b.module),
		env:     goEnv(),
		logFile: l.logFile("build-" + b.module),
	}.run(ctx)
}

// binaryNames returns the file names of the binaries that the build produces.
func (b goBuild) binaryNames() []string {
	var names []string
	for _, pkg := range b.packages {
		if pkg == "." {
			pkg = b.module
		}
		names = append(names, path.Base(pkg))
	}
	return names
}

func (b goBuild) binariesExist(l layout) bool {
	for _, name := range b.binaryNames() {
		if _, err := os.Stat(l.binary(name)); err != nil {
			return false
		}
	}
	return true
}

// stamp hashes the inputs of the build: the Go version, the linker flags, the package list and
// the module's files, which pin all dependencies.
func (b goBuild) stamp(l layout) (string, error) {
	inputs := append([]string{runtime.Version(), b.ldflags}, b.packages...)
	return hashDir(l.moduleDir(b.module), inputs...)
}

// downloadModule downloads a module at the version that the go.mod in dir pins, and returns its
// directory in the module cache.
func downloadModule(ctx context.Context, dir, modulePath string) (string, error) {
	output, err := command{
		args: []string{"go", "mod", "download", "-json", modulePath},
		dir:  dir,
		env:  goEnv(),
	}.output(ctx)
	if err != nil {
		return "", fmt.Errorf("download %s: %w", modulePath, err)
	}

	var module struct{ Dir string }
	if err := json.Unmarshal([]byte(output), &module); err != nil {
		return "", fmt.Errorf("parse output of go mod download: %w", err)
	}
	return module.Dir, nil
}
