/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"runtime"
)

// goBuild describes one go build invocation in a module under third_party.
type goBuild struct {
	// module is the name of the directory under third_party, of the binary and of the build stamp.
	module string
	// estimate is the duration of the first build, as shown in the progress log.
	estimate    string
	mainPackage string
	// generateModfile, if set, writes a go.mod to use instead of the module's own and returns its path.
	generateModfile func(ctx context.Context, l layout) (string, error)
}

// etcdBuild exists because the packages of etcd are older than 3.4.31, below which the API server
// refuses streaming lists.
var etcdBuild = goBuild{module: "etcd", estimate: "about 1 min the first time", mainPackage: "."}

// goBuilds lists all builds in the order in which their binaries are needed.
var goBuilds = []goBuild{
	etcdBuild,
	{module: "coredns", estimate: "under 1 min the first time", mainPackage: "."},
	{module: "kube-network-policies", estimate: "under 1 min the first time", mainPackage: "."},
	{
		module:          "traefik",
		estimate:        "about 4 min the first time",
		mainPackage:     "github.com/traefik/traefik/v3/cmd/traefik",
		generateModfile: generateTraefikModfile,
	},
}

// goEnv returns the environment for every go and ko invocation. It matches the flags that ko
// compiles with, so all builds share the build cache and each package is compiled once.
func goEnv() []string {
	return []string{
		"CGO_ENABLED=0",
		"GOWORK=off",
		"GOFLAGS=-trimpath -buildvcs=false -gcflags=all=-dwarf=false -ldflags=-w",
		// With fewer garbage collections, the compiler needs less CPU time for the same output.
		"GOGC=400",
	}
}

// run builds the binary unless it exists and its inputs are unchanged.
func (b goBuild) run(ctx context.Context, l layout) error {
	// The module's files pin all dependencies.
	stamp, err := hashDir(l.moduleDir(b.module), runtime.Version(), b.mainPackage)
	if err != nil {
		return err
	}
	if stampMatches(l, b.module, stamp) && l.hasBinaries(b.module) {
		return nil
	}

	return runStep("building "+b.module, b.estimate, func() error {
		if err := b.compile(ctx, l); err != nil {
			return err
		}
		return writeStamp(l, b.module, stamp)
	})
}

func (b goBuild) compile(ctx context.Context, l layout) error {
	args := []string{"go", "build", "-o", l.binary(b.module), "-ldflags=-s -w"}
	if b.generateModfile != nil {
		modfile, err := b.generateModfile(ctx, l)
		if err != nil {
			return err
		}
		args = append(args, "-modfile="+modfile)
	}

	return command{
		args:    append(args, b.mainPackage),
		dir:     l.moduleDir(b.module),
		env:     goEnv(),
		logFile: l.logFile("build-" + b.module),
	}.run(ctx)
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
