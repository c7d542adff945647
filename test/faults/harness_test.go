//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"flag"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/test/agenttest"
	"github.com/sidenote-dev/sidenote/test/queueproxy"
)

var (
	seed   = flag.Uint64("faults.seed", 0, "the seed of every random choice; 0 takes one of its own")
	rounds = flag.Int("faults.rounds", 1, "how often each scenario is run, with other choices each time")
)

// agentBinary and queueProxyBinary are the programs that make events, built once for each run.
var agentBinary, queueProxyBinary string

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == asTable {
		serveTable(os.Args[2])
	}
	flag.Parse()
	if runtime.GOOS != "linux" {
		fmt.Println("the battery reads /proc, which only Linux has: nothing is tested")
		return
	}
	if *seed == 0 {
		*seed = rand.Uint64()
	}
	fmt.Printf("choices are made by -faults.seed=%d\n", *seed)
	directory, err := os.MkdirTemp("", "faults")
	if err != nil {
		panic(err)
	}
	agentBinary = filepath.Join(directory, "agent")
	build := exec.Command("go", "build", "-o", agentBinary, "github.com/sidenote-dev/sidenote/cmd/agent")
	build.Env = append(os.Environ(), "CGO_ENABLED=0") // As it ships.
	if output, err := build.CombinedOutput(); err != nil {
		panic(fmt.Sprintf("building the agent: %v\n%s", err, output))
	}
	queueProxyBinary = filepath.Join(directory, "queue-proxy")
	if err := queueproxy.Build(context.Background(), "../..", queueProxyBinary); err != nil {
		panic(err)
	}
	code := m.Run()
	os.RemoveAll(directory)
	os.Exit(code)
}

// inRounds runs a scenario beside the others, as often as was asked for.
func inRounds(t *testing.T, scenario func(t *testing.T, choose *rand.Rand)) {
	t.Parallel()
	aloneInRounds(t, scenario)
}

// aloneInRounds runs it at once, which is before the others begin unless the test is parallel.
func aloneInRounds(t *testing.T, scenario func(t *testing.T, choose *rand.Rand)) {
	name := fnv.New64a()
	_, _ = name.Write([]byte(t.Name()))
	for round := range *rounds {
		t.Run(strconv.Itoa(round+1), func(t *testing.T) {
			scenario(t, rand.New(rand.NewPCG(*seed, name.Sum64()+uint64(round))))
		})
	}
}

// programs are those that make events.
var programs = map[string]option{"agent": func(*options) {}, "queue-proxy": inQueueProxy}

// inBoth runs a scenario with both programs.
func inBoth(t *testing.T, scenario func(t *testing.T, choose *rand.Rand, in option)) {
	t.Parallel()
	for name, in := range programs {
		t.Run(name, func(t *testing.T) {
			inRounds(t, func(t *testing.T, choose *rand.Rand) { scenario(t, choose, in) })
		})
	}
}

// inQueueProxy has queue-proxy make the events.
func inQueueProxy(o *options) { o.inQueueProxy = true }

// rig is clients, an agent, a model, a network and a sink.
type rig struct {
	*agenttest.Harness
	*clients
	t *testing.T

	model   *model
	network *network
	sink    *sink
	// letters is the dead letter sink, or nil.
	letters *sink
	// before is how many exchanges clients had made when the present agent began.
	before uint64
}

type options struct {
	rig []agenttest.Option
	// delivery are fields of the setting of this name.
	delivery []string
	// wrapper is a command that the agent is run by.
	wrapper []string
	// mounts says that the agent has mounts of its own, which end with it.
	mounts       bool
	certificate  *tls.Certificate
	authority    string
	letters      *sink
	run          string
	inQueueProxy bool
}

type option func(*options)

// with gives the agent arguments, set settings, and delivering fields of its setting delivery.
func with(line ...string) option {
	return func(o *options) { o.rig = append(o.rig, agenttest.WithArgs(line...)) }
}

func set(settings ...string) option {
	return func(o *options) { o.rig = append(o.rig, agenttest.WithSettings(settings...)) }
}

func delivering(fields ...string) option {
	return func(o *options) { o.delivery = append(o.delivery, fields...) }
}

// called names the run in the ids of its exchanges.
func called(run string) option { return func(o *options) { o.run = run } }

// impatient has the agent give an attempt up after a second.
func impatient() option { return delivering("timeout: 1s") }

// withSpool gives the agent a spool that outlives it.
func withSpool(directory string) option {
	return with("--spool-dir="+directory, "--spool-bytes=67108864")
}

// command runs the agent.
func (o options) command(line []string) *exec.Cmd {
	whole := slices.Concat(o.wrapper, []string{agentBinary}, line)
	command := exec.Command(whole[0], whole[1:]...)
	command.Env = []string{"K_REVISION=" + agenttest.Revision}
	if o.mounts {
		command.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	}
	return command
}

func newRig(t *testing.T, given ...option) *rig {
	t.Helper()
	o := options{run: "run"}
	for _, set := range given {
		set(&o)
	}
	r := &rig{t: t, model: newModel(), sink: newSink(t, agenttest.WithTLS(o.certificate)), letters: o.letters}
	r.network = newNetwork(t, r.sink.Address)
	all := []agenttest.Option{agenttest.WithModel(r.model), agenttest.WithSink(r.sink.Sink)}
	if o.certificate == nil {
		all = append(all, agenttest.WithArgs("--sink=http://"+r.network.address))
	} else {
		all = append(all, agenttest.WithoutSink,
			agenttest.WithSettings(fmt.Sprintf("sink: {url: 'https://%s', audience: the-sink, caCerts: %q}", r.network.address, o.authority)))
	}
	if len(o.delivery) > 0 {
		all = append(all, agenttest.WithSettings("delivery: {"+strings.Join(o.delivery, ", ")+"}"))
	}
	launch := agenttest.Process(o.command)
	if o.inQueueProxy {
		launch = agenttest.QueueProxy(queueProxyBinary, "models/"+agenttest.Source)
	}
	r.Harness = agenttest.NewHarness(t, launch, append(all, o.rig...)...)
	r.clients = newClients(t, r.URL, o.run)
	return r
}

// followed starts an agent with the same arguments as one that is gone.
func (r *rig) followed() {
	r.t.Helper()
	r.Restart()
	r.url, r.before = r.URL, r.number.Load()
}

// one makes one exchange.
func (r *rig) one(s sort) string { return r.exchange(context.Background(), s) }

func (r *rig) state() admin.Status {
	r.t.Helper()
	var state admin.Status
	if err := json.Unmarshal([]byte(r.AdminBody("/status")), &state); err != nil {
		r.t.Fatal("reading the agent's status:", err)
	}
	return state
}

// evidence is what all have seen so far. The agent's word comes first: what it calls sent then, the sink
// has.
func (r *rig) evidence(state admin.Status) evidence {
	e := evidence{agent: state.Events, clients: r.copy(), model: r.model.copy(), sink: r.sink.events()}
	if r.letters != nil {
		e.letters = r.letters.events()
	}
	return e
}

// soFar is the evidence when no exchange is in flight.
func (r *rig) soFar() evidence {
	r.t.Helper()
	agenttest.Eventually(r.t, "no exchange is under way", func() bool { return r.state().OpenRequests == 0 })
	return r.evidence(r.state())
}

// atRest is the evidence when every event has ended, and nothing is held for any.
func (r *rig) atRest() evidence {
	r.t.Helper()
	agenttest.Eventually(r.t, "every event has ended", func() bool {
		now := r.state()
		return now.OpenRequests == 0 && now.Events.Pending == 0 && now.MemoryUsed == 0
	})
	return r.evidence(r.state())
}

// feels waits until so many more attempts were made again: the agent has felt the fault.
func (r *rig) feels(retries uint64) {
	r.t.Helper()
	already := r.state().Events.Retried
	agenttest.Eventually(r.t, "the agent feels the fault", func() bool { return r.state().Events.Retried >= already+retries })
}

// arrives waits for the events of an exchange that was made after a fault's end.
func (r *rig) arrives(id string) {
	r.t.Helper()
	agenttest.EventuallyWithin(r.t, 30*time.Second, "the events of "+id+" have arrived", func() bool { return r.sink.has(id) })
}

func (r *rig) descriptors() int {
	entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", r.PID))
	if err != nil {
		r.t.Fatal("reading descriptors:", err)
	}
	return len(entries)
}

// goroutines ends the agent by SIGQUIT, on which the Go runtime writes the stack of each, and counts them.
func (r *rig) goroutines() int {
	r.t.Helper()
	r.Signal(syscall.SIGQUIT)
	r.Wait()
	return strings.Count(r.Logs.String(), "\ngoroutine ")
}

// asShipped is the memory limit of an agent's container, where nobody set any.
func asShipped(t *testing.T) int64 {
	t.Helper()
	content, err := os.ReadFile("../../config/400-config-agent.yaml")
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile(`(?m)^ +memory-limit: ([^"\s]+)$`).FindSubmatch(content)
	if found == nil {
		t.Fatal("config-agent has no memory-limit")
	}
	memory := resource.MustParse(string(found[1]))
	return memory.Value()
}

// contained has the agent run in a memory cgroup, as in its container.
func contained(group *memoryGroup) option { return func(o *options) { o.wrapper = group.enter() } }
