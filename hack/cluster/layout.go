/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"os"
	"path/filepath"
)

// maxCheckoutPathLength is the longest checkout path for which containerd's socket path fits in the
// 107 bytes that Linux allows for a Unix socket.
const maxCheckoutPathLength = 107 - len("/.cluster/state/containerd.sock.ttrpc")

// layout computes the paths of a cluster's files. The templates in files/ call its exported methods.
type layout struct {
	checkoutDir string
	// rootDir is the git-ignored .cluster directory, which holds all files of the cluster.
	rootDir string
}

func newLayout(checkoutDir string) layout {
	return layout{checkoutDir: checkoutDir, rootDir: filepath.Join(checkoutDir, ".cluster")}
}

// moduleDir returns the directory of a Go module under third_party.
func (l layout) moduleDir(module string) string {
	return filepath.Join(l.checkoutDir, "third_party", module)
}

// path joins elements to rootDir.
func (l layout) path(elements ...string) string {
	return filepath.Join(append([]string{l.rootDir}, elements...)...)
}

// The following paths survive "down".

func (l layout) binDir() string               { return l.path("bin") }
func (l layout) binary(name string) string    { return l.path("bin", name) }
func (l layout) debianDir() string            { return l.path("debian") }
func (l layout) stampFile(name string) string { return l.path("stamps", name) }

// hasBinaries reports whether all the named binaries exist.
func (l layout) hasBinaries(names ...string) bool {
	for _, name := range names {
		if _, err := os.Stat(l.binary(name)); err != nil {
			return false
		}
	}
	return true
}

// DebianPath returns the location of a file that was extracted from a Debian package.
func (l layout) DebianPath(relPath string) string { return l.path("debian", relPath) }

// RegistryDir returns the storage directory of the image registry.
func (l layout) RegistryDir() string { return l.path("registry") }

// sourcePath returns the location of a generated build input.
func (l layout) sourcePath(name string) string { return l.path("src", name) }

// manifestDir returns the directory of an add-on's built manifests.
func (l layout) manifestDir(addonName string) string { return l.path(addonName) }

// logFile returns the path of a log file. Logs survive "down" so that a failure can be debugged.
// The logs of the daemons are truncated when a new node starts.
func (l layout) logFile(name string) string { return l.path("logs", name+".log") }

// clusterLockFile is locked while an "up", "down" or "build" command runs.
func (l layout) clusterLockFile() string { return l.path("lock") }

// nodeLockFile is locked while the node process runs.
func (l layout) nodeLockFile() string { return l.path("node.lock") }

// The following paths hold the state of the running cluster, which "down" removes.

func (l layout) stateDir() string                  { return l.path("state") }
func (l layout) CertFile(name string) string       { return l.path("state", "pki", name+".crt") }
func (l layout) KeyFile(name string) string        { return l.path("state", "pki", name+".key") }
func (l layout) KubeconfigFile(name string) string { return l.path("state", name+".kubeconfig") }
func (l layout) ConfigPath(name string) string     { return l.path("state", "config", name) }
func (l layout) DataDir(name string) string        { return l.path("state", name) }
func (l layout) ContainerdSocket() string          { return l.path("state", "containerd.sock") }

// modeFile records the deployment mode with which the running cluster was started.
func (l layout) modeFile() string { return l.path("state", "mode") }

// installStampFile records which manifests of an add-on were applied to the running cluster.
func (l layout) installStampFile(addonName string) string {
	return l.path("state", addonName+"-installed")
}

// writeFileAtomic writes a file through a temporary file and a rename, so an interruption never
// leaves it partially written. It creates missing parent directories.
func writeFileAtomic(path string, data []byte, mode os.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}

	tempPath := path + ".part"
	if err := os.WriteFile(tempPath, data, mode); err != nil {
		return err
	}
	if err := os.Chmod(tempPath, mode); err != nil {
		return err
	}
	return os.Rename(tempPath, path)
}
