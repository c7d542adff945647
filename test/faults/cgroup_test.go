//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const cgroupRoot = "/sys/fs/cgroup"

// cgroupFiles names the memory controller's files, which differ between cgroup v1 and v2. See cgroups(7).
type cgroupFiles struct {
	memoryLimit string
	swapLimit   string
	// swapLimitIncludesMemory is true if swapLimit applies to the sum of memory and swap.
	swapLimitIncludesMemory bool
	peakUsage               string
	oomEvents               string
}

var (
	cgroupV1Files = cgroupFiles{
		memoryLimit:             "memory.limit_in_bytes",
		swapLimit:               "memory.memsw.limit_in_bytes",
		swapLimitIncludesMemory: true,
		peakUsage:               "memory.max_usage_in_bytes",
		oomEvents:               "memory.oom_control",
	}
	cgroupV2Files = cgroupFiles{
		memoryLimit: "memory.max",
		swapLimit:   "memory.swap.max",
		peakUsage:   "memory.peak",
		oomEvents:   "memory.events",
	}
)

// cgroupCount makes cgroup names unique within the test process.
var cgroupCount atomic.Int64

// memoryCgroup limits the memory of one agent, as a container runtime does.
type memoryCgroup struct {
	t     *testing.T
	path  string
	files cgroupFiles
}

// newMemoryCgroup creates a cgroup with a memory limit and no swap. It skips the test if that is not possible.
func newMemoryCgroup(t *testing.T, limitBytes int64) *memoryCgroup {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("creating a memory cgroup requires root")
	}
	parent, files, err := findParentCgroup()
	if err != nil {
		t.Skip("cannot create a memory cgroup:", err)
	}

	name := fmt.Sprintf("sidenote-faults-%d-%d", os.Getpid(), cgroupCount.Add(1))
	c := &memoryCgroup{t: t, path: filepath.Join(parent, name), files: files}
	if err := os.Mkdir(c.path, 0o755); err != nil {
		t.Skip("cannot create a memory cgroup:", err)
	}
	t.Cleanup(func() {
		// Removal fails as long as the cgroup contains a process.
		agenttest.Eventually(t, "the memory cgroup is removed", func() bool { return os.Remove(c.path) == nil })
	})

	if err := c.setLimit(limitBytes); err != nil {
		t.Skip("cannot set the cgroup's memory limit:", err)
	}
	if _, err := os.Stat(filepath.Join(c.path, files.peakUsage)); err != nil {
		t.Skip("the kernel does not report a cgroup's peak memory usage:", err)
	}
	return c
}

// findParentCgroup returns the directory in which to create memory cgroups. With cgroup v2 it is the root, because no
// other cgroup can both contain processes and enable controllers for its children. With v1 it is the test process's own
// cgroup.
func findParentCgroup() (string, cgroupFiles, error) {
	controllers, err := os.ReadFile(filepath.Join(cgroupRoot, "cgroup.controllers"))
	if err != nil {
		// Only cgroup v2 has this file.
		path, err := findOwnV1Cgroup()
		return path, cgroupV1Files, err
	}

	if !strings.Contains(string(controllers), "memory") {
		return "", cgroupFiles{}, fmt.Errorf("no memory controller in %q", strings.TrimSpace(string(controllers)))
	}
	if err := os.WriteFile(filepath.Join(cgroupRoot, "cgroup.subtree_control"), []byte("+memory"), 0o600); err != nil {
		return "", cgroupFiles{}, fmt.Errorf("enable the memory controller for child cgroups: %w", err)
	}
	return cgroupRoot, cgroupV2Files, nil
}

// findOwnV1Cgroup returns the directory of the test process's v1 memory cgroup, or else the root of that hierarchy.
func findOwnV1Cgroup() (string, error) {
	memberships, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", fmt.Errorf("read cgroup membership: %w", err)
	}

	memoryRoot := filepath.Join(cgroupRoot, "memory")
	for line := range strings.Lines(string(memberships)) {
		// Each line is hierarchy-ID:controller-list:cgroup-path.
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) != 3 || fields[1] != "memory" {
			continue
		}
		for _, path := range []string{filepath.Join(memoryRoot, fields[2]), memoryRoot} {
			if _, err := os.Stat(filepath.Join(path, "cgroup.procs")); err == nil {
				return path, nil
			}
		}
	}
	return "", errors.New("no memory cgroup is mounted")
}

// setLimit changes the limit, also while the cgroup has processes, as an in-place resize does.
func (c *memoryCgroup) setLimit(limitBytes int64) error {
	// The file does not exist on a kernel without swap accounting.
	setSwapLimit := func(limit int64) { _ = c.writeInt(c.files.swapLimit, limit) }
	if c.files.swapLimitIncludesMemory {
		// The memory limit must never exceed this limit.
		setSwapLimit(-1)
		defer setSwapLimit(limitBytes)
	} else {
		setSwapLimit(0)
	}
	return c.writeInt(c.files.memoryLimit, limitBytes)
}

// withCgroup runs the agent in the cgroup.
func withCgroup(c *memoryCgroup) option {
	return withCommandPrefix("/bin/sh", "-c", `echo $$ > "$0" && exec "$@"`, filepath.Join(c.path, "cgroup.procs"))
}

// peakBytes returns the highest memory usage of the cgroup so far.
func (c *memoryCgroup) peakBytes() int64 {
	c.t.Helper()
	return c.parseInt(c.readFile(c.files.peakUsage))
}

// oomKills returns the number of processes in the cgroup that the OOM killer has killed.
func (c *memoryCgroup) oomKills() int64 {
	c.t.Helper()
	for line := range strings.Lines(c.readFile(c.files.oomEvents)) {
		if count, ok := strings.CutPrefix(line, "oom_kill "); ok {
			return c.parseInt(count)
		}
	}
	c.t.Fatalf("%s has no oom_kill counter", c.files.oomEvents)
	return 0
}

func (c *memoryCgroup) writeInt(name string, value int64) error {
	return os.WriteFile(filepath.Join(c.path, name), []byte(strconv.FormatInt(value, 10)), 0o600)
}

func (c *memoryCgroup) readFile(name string) string {
	c.t.Helper()
	content, err := os.ReadFile(filepath.Join(c.path, name))
	if err != nil {
		c.t.Fatal("failed to read cgroup file:", err)
	}
	return string(content)
}

func (c *memoryCgroup) parseInt(s string) int64 {
	c.t.Helper()
	value, err := strconv.ParseInt(strings.TrimSpace(s), 10, 64)
	if err != nil {
		c.t.Fatal("failed to parse cgroup value:", err)
	}
	return value
}
