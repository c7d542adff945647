/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing/fstest"
)

// Two images are built locally because a public registry might be unreachable:
//
//   - The base image of all ko builds contains only a non-root user and /tmp.
//   - The pause image holds the namespaces of a pod. It runs catatonit, as Podman does.

// nonRootID is the UID and GID of the base image's user. The kubelet can verify runAsNonRoot only
// for a numeric user.
const nonRootID = "65532"

var baseImageFiles = fstest.MapFS{
	"etc": {Mode: fs.ModeDir | 0o755},
	"etc/passwd": {
		Mode: 0o644,
		Data: []byte("root:x:0:0:root:/:/none\nnonroot:x:" + nonRootID + ":" + nonRootID + ":nonroot:/tmp:/none\n"),
	},
	"etc/group": {
		Mode: 0o644,
		Data: []byte("root:x:0:\nnonroot:x:" + nonRootID + ":\n"),
	},
	"tmp": {Mode: fs.ModeDir | fs.ModeSticky | 0o777},
}

// pushBootstrapImages pushes the base and pause images, unless an earlier run did. The registry's
// storage survives "down".
func pushBootstrapImages(ctx context.Context, cfg clusterConfig) error {
	stamp := cfg.imageRepository() + " " + runtime.GOARCH
	if stampMatches(cfg.layout, "images", stamp) {
		return nil
	}

	catatonit, err := os.ReadFile(cfg.DebianPath("usr/bin/catatonit"))
	if err != nil {
		return err
	}
	pauseImageFiles := fstest.MapFS{"pause": {Mode: 0o755, Data: catatonit}}

	if err := pushImage(ctx, cfg.layout, cfg.baseImage(), baseImageFiles, "--user="+nonRootID); err != nil {
		return err
	}
	if err := pushImage(ctx, cfg.layout, cfg.PauseImage(), pauseImageFiles, "--entrypoint=/pause,-P"); err != nil {
		return err
	}
	return writeStamp(cfg.layout, "images", stamp)
}

// pushImage pushes a single-layer image, then sets its configuration with crane mutate.
func pushImage(ctx context.Context, l layout, ref string, files fs.FS, mutateFlags ...string) error {
	var layer bytes.Buffer
	tarWriter := tar.NewWriter(&layer)
	if err := errors.Join(tarWriter.AddFS(files), tarWriter.Close()); err != nil {
		return fmt.Errorf("create layer for %s: %w", ref, err)
	}
	layerFile := l.sourcePath(filepath.Base(strings.TrimSuffix(ref, ":latest")) + ".tar")
	if err := writeFileAtomic(layerFile, layer.Bytes(), 0o644); err != nil {
		return err
	}

	if err := runCrane(ctx, l, "append", "--new_layer="+layerFile, "--new_tag="+ref); err != nil {
		return err
	}
	mutateArgs := []string{"mutate", ref, "--tag=" + ref, "--set-platform=linux/" + runtime.GOARCH}
	return runCrane(ctx, l, append(mutateArgs, mutateFlags...)...)
}

func runCrane(ctx context.Context, l layout, args ...string) error {
	return command{
		args:    append([]string{l.binary("crane")}, args...),
		logFile: l.logFile("images"),
	}.run(ctx)
}
