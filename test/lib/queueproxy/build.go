/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package queueproxy

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const (
	servingModule = "knative.dev/serving"

	// podInfoDir replaces /etc/podinfo. It is relative to the working directory of the process.
	podInfoDir = "podinfo"
)

// sourcePatch replaces a string in one file of Knative Serving.
type sourcePatch struct {
	file        string
	original    string
	replacement string
}

// servingPatches change constants that Knative Serving does not make configurable. The fixed ports and the fixed path
// prevent running two queue-proxies on one machine, and the drain periods make tests slow.
var servingPatches = []sourcePatch{{
	file:        "pkg/networking/constants.go",
	original:    "QueueAdminPort = 8022",
	replacement: "QueueAdminPort = 0",
}, {
	file:        "pkg/networking/constants.go",
	original:    "AutoscalingQueueMetricsPort = 9090",
	replacement: "AutoscalingQueueMetricsPort = 0",
}, {
	file:        "pkg/queue/constants.go",
	original:    `PodInfoDirectory = "/etc/podinfo"`,
	replacement: `PodInfoDirectory = "` + podInfoDir + `"`,
}, {
	file:        "pkg/queue/sharedmain/main.go",
	original:    "drainSleepDuration = 30 * time.Second",
	replacement: "drainSleepDuration = time.Second",
}, {
	file:        "pkg/queue/sharedmain/main.go",
	original:    "hijackDrainDuration = 60 * time.Second",
	replacement: "hijackDrainDuration = 10 * time.Second",
}}

// Build compiles cmd/queue-proxy against a patched copy of Knative Serving (see servingPatches), and writes the binary
// to output. repoRoot is the directory that contains Sidenote's go.mod.
func Build(ctx context.Context, repoRoot, output string) error {
	servingCopy, err := os.MkdirTemp("", "serving")
	if err != nil {
		return fmt.Errorf("create build directory: %w", err)
	}
	defer os.RemoveAll(servingCopy)

	if err := copyServingModule(ctx, repoRoot, servingCopy); err != nil {
		return fmt.Errorf("copy Knative Serving: %w", err)
	}
	for _, patch := range servingPatches {
		if err := patch.apply(servingCopy); err != nil {
			return fmt.Errorf("patch %s of Knative Serving: %w", patch.file, err)
		}
	}

	modFile, err := writeModFile(ctx, repoRoot, servingCopy)
	if err != nil {
		return fmt.Errorf("write alternate go.mod: %w", err)
	}
	_, err = runGo(ctx, repoRoot,
		"build", "-modfile="+modFile, "-trimpath", "-ldflags=-s -w", "-o", output, "./cmd/queue-proxy")
	return err
}

// copyServingModule copies the go.mod and the pkg directory of Knative Serving from the module cache to dir.
func copyServingModule(ctx context.Context, repoRoot, dir string) error {
	if _, err := runGo(ctx, repoRoot, "mod", "download", servingModule); err != nil {
		return err
	}
	moduleDir, err := runGo(ctx, repoRoot, "list", "-m", "-f", "{{.Dir}}", servingModule)
	if err != nil {
		return err
	}

	if err := os.CopyFS(filepath.Join(dir, "pkg"), os.DirFS(filepath.Join(moduleDir, "pkg"))); err != nil {
		return err
	}
	return copyFile(filepath.Join(moduleDir, "go.mod"), filepath.Join(dir, "go.mod"))
}

func (p sourcePatch) apply(moduleDir string) error {
	path := filepath.Join(moduleDir, p.file)
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if !strings.Contains(string(content), p.original) {
		return fmt.Errorf("%q not found: update servingPatches for this version", p.original)
	}
	return os.WriteFile(path, []byte(strings.Replace(string(content), p.original, p.replacement, 1)), 0o600)
}

// writeModFile writes a copy of Sidenote's go.mod that replaces Knative Serving with servingCopy, and returns its path.
func writeModFile(ctx context.Context, repoRoot, servingCopy string) (string, error) {
	modFile := filepath.Join(servingCopy, "sidenote.mod")
	if err := copyFile(filepath.Join(repoRoot, "go.mod"), modFile); err != nil {
		return "", err
	}
	// With -modfile, the go command reads checksums from the .sum file of the same name.
	if err := copyFile(filepath.Join(repoRoot, "go.sum"), filepath.Join(servingCopy, "sidenote.sum")); err != nil {
		return "", err
	}
	if _, err := runGo(ctx, repoRoot, "mod", "edit", "-replace="+servingModule+"="+servingCopy, modFile); err != nil {
		return "", err
	}
	return modFile, nil
}

func copyFile(src, dst string) error {
	content, err := os.ReadFile(src)
	if err != nil {
		return err
	}
	return os.WriteFile(dst, content, 0o600)
}

// runGo runs the go command in dir and returns its trimmed output. Cgo is disabled, as in release builds.
func runGo(ctx context.Context, dir string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")

	output, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, output)
	}
	return strings.TrimSpace(string(output)), nil
}
