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
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing/fstest"
)

// The two images that everything stands on are made here, since no registry
// may be reachable: the base of all Go images, which has just a user and a
// /tmp, and the pause image, which holds a pod's namespaces (catatonit, as
// Podman uses it for that).

// nobody is numeric, or the kubelet can't tell that it isn't root.
const nobody = "65532"

var baseFiles = fstest.MapFS{
	"etc":        {Mode: fs.ModeDir | 0o755},
	"etc/passwd": {Mode: 0o644, Data: []byte("root:x:0:0:root:/:/none\nnonroot:x:" + nobody + ":" + nobody + ":nonroot:/tmp:/none\n")},
	"etc/group":  {Mode: 0o644, Data: []byte("root:x:0:\nnonroot:x:" + nobody + ":\n")},
	"tmp":        {Mode: fs.ModeDir | fs.ModeSticky | 0o777},
}

// pushImages pushes both. The registry keeps them, so it is done once.
func pushImages(ctx context.Context, s settings) error {
	stamp := s.repository() + " " + runtime.GOARCH
	if stampHolds(s.layout, "images", stamp) {
		return nil
	}
	pause, err := os.ReadFile(s.debian("usr", "bin", "catatonit"))
	if err != nil {
		return err
	}
	if err := pushImage(ctx, s, s.baseImage(), baseFiles, "--user="+nobody); err != nil {
		return err
	}
	if err := pushImage(ctx, s, s.pauseImage(), fstest.MapFS{"pause": {Mode: 0o755, Data: pause}}, "--entrypoint=/pause,-P"); err != nil {
		return err
	}
	return writeStamp(s.layout, "images", stamp)
}

// pushImage makes an image of one layer and sets its configuration.
func pushImage(ctx context.Context, s settings, name string, contents fs.FS, configuration ...string) error {
	var layer bytes.Buffer
	writer := tar.NewWriter(&layer)
	if err := errors.Join(writer.AddFS(contents), writer.Close()); err != nil {
		return err
	}
	archive := s.sources(filepath.Base(strings.TrimSuffix(name, ":latest")) + ".tar")
	if err := writeFile(archive, layer.Bytes(), 0o644); err != nil {
		return err
	}
	crane := func(arguments ...string) error {
		_, err := command{log: s.log("images"), arguments: append([]string{s.bin("crane")}, arguments...)}.run(ctx)
		return err
	}
	if err := crane("append", "--new_layer="+archive, "--new_tag="+name); err != nil {
		return err
	}
	return crane(append([]string{"mutate", name, "--tag=" + name, "--set-platform=linux/" + runtime.GOARCH}, configuration...)...)
}
