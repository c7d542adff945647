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

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// hack/soak.sh selects the tests in this file by their TestSpool prefix.

// TestSpoolSurvivesKills repeatedly kills the agent at a random moment while the sink is intermittently unreachable.
// Every event that was reported as spooled must be delivered, no invalid event may appear, and the last agent must
// deliver new events promptly.
func TestSpoolSurvivesKills(t *testing.T) {
	runParallel(t, func(t *testing.T, rng *rand.Rand) {
		spoolDir := t.TempDir()
		h := newHarness(t, withShortDeliveryTimeout(), withSpool(spoolDir))

		var spooledIDs []string
		for i := range 3 {
			if i > 0 {
				h.restartAgent()
			}
			spooledIDs = append(spooledIDs, spoolEventsAndKill(h, rng)...)
			checkInvariants(t, h.observeAfterKill(), eventInvariants...)
		}

		// The last agent may have emptied the spool before it was killed.
		spoolIsEmpty := len(listSpoolFiles(t, spoolDir)) == 0
		h.network.setMode(networkHealthy)
		h.restartAgent()
		h.verifyDeliveryWorks()
		agenttest.Eventually(t, "the agent has recovered the spool", func() bool {
			return h.fullStatus().Events.Recovered > 0 || spoolIsEmpty
		})

		obs := h.observeWhenIdle()
		checkInvariants(t, obs, eventInvariants...)
		checkInvariants(t, obs, statsAddUp)
		if missingIDs := slices.DeleteFunc(spooledIDs, h.sink.hasBothEvents); len(missingIDs) > 0 {
			t.Errorf("got %d spooled exchanges with missing events (such as %s), want 0: %+v",
				len(missingIDs), missingIDs[0], obs.stats)
		}
		if got := obs.stats.Lost["spool"]; got != 0 {
			t.Errorf("got %d events lost from an intact spool, want 0: %+v", got, obs.stats)
		}
	})
}

// spoolEventsAndKill spools a batch of events, and then kills the agent at a random moment under load.
// It returns the exchange IDs of that batch.
func spoolEventsAndKill(h *harness, rng *rand.Rand) []string {
	mediumUnary := unary(20_000, 20_000).overHTTP2()

	h.network.setMode(pickOne(rng, networkRefuse, networkBlackhole, networkReset))
	spooledIDs := h.clients.sendBatch(3, 10+rng.IntN(50), smallUnary(), mediumUnary, sseStream(), grpcStream())
	h.waitUntilSpooled()

	stopLoad := h.clients.startBackgroundLoad(3, smallUnary(), mediumUnary, sseStream())
	h.network.setMode(pickOne(rng, networkRefuse, networkBlackhole, networkHealthy))
	time.Sleep(time.Duration(rng.IntN(3000)) * time.Millisecond)
	h.Kill()
	stopLoad()
	return spooledIDs
}

// TestSpoolDeliversNewestFirst checks that an event spooled at the end of an outage does not wait for the backlog.
func TestSpoolDeliversNewestFirst(t *testing.T) {
	runParallel(t, func(t *testing.T, rng *rand.Rand) {
		h := newHarness(t, withSpool(t.TempDir()))
		h.network.setMode(networkRefuse)
		h.clients.sendBatch(4, 200+rng.IntN(25), unary(10_000, 10_000))
		h.waitUntilSpooled()
		newestID := h.clients.send(smallUnary())
		h.waitUntilSpooled()

		h.network.setMode(networkHealthy)
		h.waitForDelivery(newestID)
		obs := h.observeWhenIdle()
		checkInvariants(t, obs, losslessInvariants...)

		index := slices.IndexFunc(obs.sinkEvents, func(event receivedEvent) bool {
			return event.exchangeID == newestID
		})
		if total := len(obs.sinkEvents); index < 0 || index > total/2 {
			t.Errorf("got the newest event at position %d of %d, want it in the first half", index+1, total)
		}
	})
}

// TestSpoolDiskFailures checks that a failing disk does not affect clients, and loses no event that fits in memory.
func TestSpoolDiskFailures(t *testing.T) {
	disks := map[string]func(*testing.T) []option{
		"disk full":         func(t *testing.T) []option { return spoolOnTmpfs(t, "size=256k") },
		"no free inodes":    func(t *testing.T) []option { return spoolOnTmpfs(t, "size=64m,nr_inodes=1") },
		"read-only":         func(t *testing.T) []option { return spoolOnTmpfs(t, "ro") },
		"missing directory": func(*testing.T) []option { return []option{withSpool("/proc/no/such/directory")} },
		"intermittent EIO":  spoolWithWriteErrors,
	}
	for name, diskOptions := range disks {
		t.Run(name, func(t *testing.T) {
			runParallel(t, func(t *testing.T, rng *rand.Rand) {
				h := newHarness(t, diskOptions(t)...)
				h.network.setMode(networkRefuse)
				h.clients.sendBatch(4, 50+rng.IntN(50),
					unary(5000, 10_000), unary(10_000, 5000).overHTTP2(), sseStream(), grpcStream())
				checkInvariants(t, h.observeAfterRequests(), runningInvariants...)
				agenttest.Eventually(t, "the agent has counted a spool error", func() bool {
					return h.fullStatus().Events.SpoolErrors > 0
				})

				h.network.setMode(networkHealthy)
				h.verifyDeliveryWorks()
				checkInvariants(t, h.observeWhenIdle(), losslessInvariants...)
			})
		})
	}
}

// TestSpoolIsTriedAtTheStart checks that a directory that is not writable is reported before an outage needs it.
func TestSpoolIsTriedAtTheStart(t *testing.T) {
	t.Parallel()
	h := newHarness(t, spoolOnTmpfs(t, "ro")...)
	agenttest.Eventually(t, "the agent has counted a spool error", func() bool {
		return h.fullStatus().Events.SpoolErrors > 0
	})
	h.verifyDeliveryWorks()
}

// spoolOnTmpfs puts the spool on a private tmpfs with the given mount options. It skips the test if it cannot mount.
func spoolOnTmpfs(t *testing.T, mountOptions string) []option {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("mounting a tmpfs requires root")
	}

	const script = `mount -t tmpfs -o "$0" tmpfs "$1" && shift && exec "$@"`
	dir := t.TempDir()
	mountAndExec := []string{"/bin/sh", "-c", script, mountOptions, dir}

	dryRun := exec.Command("unshare", slices.Concat([]string{"--mount", "--"}, mountAndExec, []string{"true"})...)
	if output, err := dryRun.CombinedOutput(); err != nil {
		t.Skipf("cannot mount a tmpfs: %v\n%s", err, output)
	}
	return []option{withSpool(dir), withMountNamespace, withCommandPrefix(mountAndExec...)}
}

// spoolWithWriteErrors uses strace to fail every seventh pwrite64 call with EIO, starting with the tenth.
// It skips the test if strace cannot inject faults.
func spoolWithWriteErrors(t *testing.T) []option {
	t.Helper()
	strace := []string{
		"strace", "-D", "-f", "-qqq", "-o", "/dev/null",
		"-e", "trace=pwrite64",
		"-e", "inject=pwrite64:error=EIO:when=10+7",
	}

	dryRun := exec.Command(strace[0], slices.Concat(strace[1:], []string{"true"})...)
	if output, err := dryRun.CombinedOutput(); err != nil {
		t.Skipf("cannot inject faults with strace: %v\n%s", err, output)
	}
	return []option{withSpool(t.TempDir()), withCommandPrefix(strace...)}
}

// TestSpoolCorruption flips bits in the spool while no agent is running. Corrupt events may be lost, but they must be
// counted and never delivered.
func TestSpoolCorruption(t *testing.T) {
	runParallel(t, func(t *testing.T, rng *rand.Rand) {
		spoolDir := t.TempDir()
		h := newHarness(t, withSpool(spoolDir))
		h.network.setMode(networkRefuse)
		h.clients.sendBatch(3, 60+rng.IntN(60), unary(20_000, 20_000), smallUnary())
		h.waitUntilSpooled()
		spooledEvents := h.fullStatus().Events.Spooled
		h.Kill()

		files := listSpoolFiles(t, spoolDir)
		if len(files) == 0 {
			t.Fatal("got no spool files, want at least one")
		}
		for range 3 {
			flipRandomBit(t, rng, pickOne(rng, files...))
		}

		h.network.setMode(networkHealthy)
		h.restartAgent()
		h.verifyDeliveryWorks()
		agenttest.Eventually(t, "the agent has recovered the spool", func() bool {
			return h.fullStatus().Events.Recovered > 0
		})

		obs := h.observeWhenIdle()
		checkInvariants(t, obs, eventInvariants...)
		checkInvariants(t, obs, statsAddUp)
		t.Logf("the spool had %d events; statistics after recovery: %+v", spooledEvents, obs.stats)

		totalEvents := spooledEvents + 2 // verifyDeliveryWorks adds two events.
		sinkEvents := uint64(len(obs.sinkEvents))
		lostEvents := obs.stats.Lost["spool"]
		if sinkEvents > totalEvents || totalEvents-sinkEvents > lostEvents {
			t.Errorf("got %d events at the sink, want %d, less at most the %d counted as lost",
				sinkEvents, totalEvents, lostEvents)
		}
	})
}

func listSpoolFiles(t *testing.T, dir string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.events"))
	if err != nil {
		t.Fatal("failed to list spool files:", err)
	}
	return files
}

func flipRandomBit(t *testing.T, rng *rand.Rand, path string) {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	content[rng.IntN(len(content))] ^= 1 << rng.IntN(8)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
}
