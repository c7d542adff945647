//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// TestSpooledEventsSurviveKills: agents are killed at any moment, one after the other, with a sink that is now
// there and now isn't. What each had called spooled arrives, nothing else does, and live events don't wait for
// it.
func TestSpooledEventsSurviveKills(t *testing.T) {
	inRounds(t, func(t *testing.T, choose *rand.Rand) {
		directory := t.TempDir()
		r := newRig(t, impatient(), withSpool(directory))
		var promised []string
		for life := range 3 {
			if life > 0 {
				r.followed()
			}
			r.network.become([]fault{refusing, swallowing, resetting}[choose.IntN(3)])
			promised = append(promised, r.load(3, 10+choose.IntN(50), small(), overHTTP2(sized(20_000, 20_000)), serverSentEvents(), streaming())...)
			r.spooled()
			stop := r.begin(3, small(), overHTTP2(sized(20_000, 20_000)), serverSentEvents())
			r.network.become([]fault{refusing, swallowing, healthy}[choose.IntN(3)])
			time.Sleep(time.Duration(choose.IntN(3000)) * time.Millisecond)
			r.Kill()
			stop()
			hold(t, r.evidence(admin.Status{}), afterAKill...)
		}
		// The last one may have delivered everything before it was killed.
		left, _ := filepath.Glob(filepath.Join(directory, "*.events"))
		r.network.become(healthy)
		r.followed()
		r.arrives(r.one(small()))
		agenttest.Eventually(t, "the disk has been read", func() bool { return r.state().Events.Recovered > 0 || len(left) == 0 })
		e := r.atRest()
		hold(t, e, append(afterAKill, theCountsAddUp)...)
		missing := slices.DeleteFunc(promised, r.sink.has)
		if len(missing) > 0 {
			t.Errorf("events of %d exchanges were on the disk, and are missing, such as %s: %+v", len(missing), missing[0], e.agent)
		}
		if e.agent.Lost["spool"] > 0 {
			t.Errorf("nothing has damaged the spool, and the agent counts losses: %+v", e.agent)
		}
	})
}

// TestDisksThatFail: whatever becomes of the spool's disk, no client notices, and no event is lost that the
// memory has room for.
func TestDisksThatFail(t *testing.T) {
	for name, disk := range map[string]func(*testing.T) option{
		"full":           func(t *testing.T) option { return onTmpfs(t, "size=256k") },
		"without inodes": func(t *testing.T) option { return onTmpfs(t, "size=64m,nr_inodes=1") },
		"read-only":      func(t *testing.T) option { return onTmpfs(t, "ro") },
		"not there":      func(t *testing.T) option { return withSpool("/proc/no/such/folder") },
		"failing now and then": func(t *testing.T) option {
			trace := []string{"strace", "-D", "-f", "-qqq", "-o", "/dev/null", "-e", "trace=pwrite64", "-e", "inject=pwrite64:error=EIO:when=10+7"}
			if output, err := exec.Command(trace[0], append(trace[1:], "true")...).CombinedOutput(); err != nil {
				t.Skipf("strace can't inject faults here: %v\n%s", err, output)
			}
			return func(o *options) { withSpool(t.TempDir())(o); o.wrapper = trace }
		},
	} {
		t.Run(name, func(t *testing.T) {
			inRounds(t, func(t *testing.T, choose *rand.Rand) {
				r := newRig(t, disk(t))
				r.network.become(refusing)
				r.load(4, 50+choose.IntN(50), sized(5000, 10_000), overHTTP2(sized(10_000, 5000)), serverSentEvents(), streaming())
				hold(t, r.soFar(), always...)
				agenttest.Eventually(t, "the disk fails", func() bool { return r.state().Events.SpoolErrors > 0 })
				r.network.become(healthy)
				r.arrives(r.one(small()))
				hold(t, r.atRest(), append(atRest, nothingIsMissing)...)
			})
		})
	}
}

// onTmpfs gives the agent a spool on a filesystem of its own, mounted with these options.
func onTmpfs(t *testing.T, mountOptions string) option {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("a filesystem of the agent's own needs root")
	}
	directory := t.TempDir()
	mount := []string{"/bin/sh", "-c", `mount -t tmpfs -o "$0" tmpfs "$1" && shift && exec "$@"`, mountOptions, directory}
	attempt := exec.Command("unshare", append([]string{"--mount", "--"}, append(mount, "true")...)...)
	if output, err := attempt.CombinedOutput(); err != nil {
		t.Skipf("no tmpfs can be mounted here: %v\n%s", err, output)
	}
	return func(o *options) {
		withSpool(directory)(o)
		o.wrapper, o.mounts = mount, true
	}
}

// TestDamagedSpool: bits that flipped while no agent ran cost events, which are counted, and never give one
// that wasn't.
func TestDamagedSpool(t *testing.T) {
	inRounds(t, func(t *testing.T, choose *rand.Rand) {
		directory := t.TempDir()
		r := newRig(t, withSpool(directory))
		r.network.become(refusing)
		r.load(3, 60+choose.IntN(60), sized(20_000, 20_000), small())
		r.spooled()
		spooled := r.state().Events.Spooled
		r.Kill()
		files, err := filepath.Glob(filepath.Join(directory, "*.events"))
		if err != nil || len(files) == 0 {
			t.Fatal("there are no files:", err)
		}
		for range 3 {
			name := files[choose.IntN(len(files))]
			content, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			content[choose.IntN(len(content))] ^= 1 << choose.IntN(8)
			if err := os.WriteFile(name, content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		r.network.become(healthy)
		r.followed()
		r.arrives(r.one(small()))
		agenttest.Eventually(t, "the disk has been read", func() bool { return r.state().Events.Recovered > 0 })
		e := r.atRest()
		hold(t, e, append(afterAKill, theCountsAddUp)...)
		t.Logf("%d events were on the disk: %+v", spooled, e.agent)
		if missing := int(spooled) + 2 - len(e.sink); uint64(missing) > e.agent.Lost["spool"] {
			t.Errorf("%d events are missing", missing)
		}
	})
}
