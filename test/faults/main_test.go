//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"context"
	"flag"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/queueproxy"
)

var (
	seed   = flag.Uint64("faults.seed", 0, "seed for all random choices (default: a random seed)")
	rounds = flag.Int("faults.rounds", 1, "number of times to run each scenario, with different random choices")

	// On two cores the agent uses a single thread, which hides races that a larger machine shows.
	agentProcs = flag.Int("faults.procs", 0, "GOMAXPROCS of the agent (default: the agent's own choice)")
)

// Paths of the binaries under test, which TestMain builds once.
var (
	binDir           string
	agentBinary      string
	cliBinary        string
	queueProxyBinary string
)

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == tableServerCommand {
		runTableServer(os.Args[2])
	}

	flag.Parse()
	if runtime.GOOS != "linux" {
		fmt.Println("skipping the fault tests: they require Linux's /proc")
		return
	}
	if *seed == 0 {
		*seed = rand.Uint64()
	}
	fmt.Printf("to repeat this run's random choices, pass -faults.seed=%d\n", *seed)

	if err := buildBinaries(); err != nil {
		panic(err)
	}
	exitCode := m.Run()
	os.RemoveAll(binDir)
	os.Exit(exitCode)
}

func buildBinaries() error {
	dir, err := os.MkdirTemp("", "faults")
	if err != nil {
		return fmt.Errorf("create directory for binaries: %w", err)
	}
	binDir = dir
	agentBinary = filepath.Join(binDir, "agent")
	cliBinary = filepath.Join(binDir, "sidenote")
	queueProxyBinary = filepath.Join(binDir, "queue-proxy")

	cmd := exec.Command("go", "build", "-o", binDir,
		"github.com/sidenote-dev/sidenote/cmd/agent", "github.com/sidenote-dev/sidenote/cmd/sidenote")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0") // Match the release build.
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build agent and sidenote: %w\n%s", err, output)
	}
	if err := queueproxy.Build(context.Background(), "../..", queueProxyBinary); err != nil {
		return fmt.Errorf("build queue-proxy: %w", err)
	}
	return nil
}

// runRounds runs a scenario -faults.rounds times. Each round gets its own random number generator, which is seeded from
// -faults.seed, the test name and the round number.
func runRounds(t *testing.T, scenario func(t *testing.T, rng *rand.Rand)) {
	nameHash := fnv.New64a()
	_, _ = nameHash.Write([]byte(t.Name()))

	for round := range *rounds {
		t.Run(strconv.Itoa(round+1), func(t *testing.T) {
			scenario(t, rand.New(rand.NewPCG(*seed, nameHash.Sum64()+uint64(round))))
		})
	}
}

// runParallel marks the test as parallel and calls runRounds.
func runParallel(t *testing.T, scenario func(t *testing.T, rng *rand.Rand)) {
	t.Parallel()
	runRounds(t, scenario)
}

// binaryOptions maps the name of each binary under test to the harness option that selects it.
var binaryOptions = map[string]option{
	"agent":       func(*harnessConfig) {},
	"queue-proxy": withQueueProxy,
}

// runForEachBinary runs a scenario against the agent and against queue-proxy, in parallel.
// The scenario must pass withBinary to newHarness.
func runForEachBinary(t *testing.T, scenario func(t *testing.T, rng *rand.Rand, withBinary option)) {
	t.Parallel()
	for name, withBinary := range binaryOptions {
		t.Run(name, func(t *testing.T) {
			runParallel(t, func(t *testing.T, rng *rand.Rand) { scenario(t, rng, withBinary) })
		})
	}
}

// pickOne returns one of the choices at random.
func pickOne[T any](rng *rand.Rand, choices ...T) T {
	return choices[rng.IntN(len(choices))]
}

// shuffle permutes items in place.
func shuffle[T any](rng *rand.Rand, items []T) {
	rng.Shuffle(len(items), func(i, j int) { items[i], items[j] = items[j], items[i] })
}
