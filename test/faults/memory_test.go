//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/zstd"

	"github.com/sidenote-dev/sidenote/test/agenttest"
)

const megabyte = 1 << 20

// spare is how many descriptors or goroutines more than before count as none.
const spare = 10

// TestMemory puts an agent with the shipped settings into a container of the shipped size, and has clients
// take its memory. The kernel never kills it, every client is served, and when they are gone the agent holds
// what it held before.
//
// Each fills the machine, so they take their turns. Afterwards they mostly wait, and do that together.
func TestMemory(t *testing.T) { aloneInRounds(t, takeMemory) }

func takeMemory(t *testing.T, choose *rand.Rand) {
	limit, goroutines := asShipped(t), newRig(t).goroutines()
	for _, test := range []struct {
		name  string
		state fault
		take  func(t *testing.T, r *rig, choose *rand.Rand)
	}{
		{"large bodies", healthy, largeBodies},
		{"large bodies without a sink", refusing, largeBodies},
		{"large bodies with a sink that hangs", swallowing, largeBodies},
		{"large bodies when the sink begins to hang", healthy, func(t *testing.T, r *rig, choose *rand.Rand) {
			// By then the agent makes many attempts at the same time.
			r.load(8, 100, sized(10_000, 10_000))
			stop := r.begin(50, sized(500_000, 500_000))
			r.goesOn(100)
			r.network.become(swallowing)
			r.goesOn(100)
			stop()
		}},
		{"long heads", swallowing, func(_ *testing.T, r *rig, _ *rand.Rand) {
			r.load(8, 25, at("/"+strings.Repeat("a", 900_000), small()))
			r.load(32, 70, at("/"+strings.Repeat("a", 50_000), small()))
		}},
		{"gzip bodies", swallowing, gzipBodies},
		{"decompression bombs", healthy, bombs},
		{"unread responses", healthy, unreadResponses},
		{"idle streams", healthy, func(t *testing.T, r *rig, _ *rand.Rand) {
			r.crowd(t, idleStream(), func() { close(r.model.goesOn) })
		}},
		{"unfinished requests", healthy, func(t *testing.T, r *rig, _ *rand.Rand) {
			come := make(chan struct{})
			r.crowd(t, heldBack(come, sized(120_000, 300)), func() { close(come) })
		}},
		{"slow clients", healthy, slowClients},
		{"a crowd at the admin port", healthy, crowdAtAdminPort},
	} {
		t.Run(test.name, func(t *testing.T) {
			group := newMemoryGroup(t, limit)
			// A value that no header can carry has each event encoded as JSON, with its body in base64.
			r := newRig(t, contained(group), with("--metadata=team=東京"))
			r.arrives(r.one(small()))
			descriptors := r.descriptors()
			r.network.become(test.state)

			test.take(t, r, choose)

			t.Logf("%d of %d MiB at most; %+v", group.peak()>>20, limit>>20, r.state())
			if kills := group.kills(); kills != "0" || r.Exited() {
				t.Fatalf("the agent was killed %s times", kills)
			}
			hold(t, r.soFar(), always...)
			r.network.become(healthy)
			t.Parallel()
			r.atRest()
			r.arrives(r.one(small()))
			hold(t, r.atRest(), atRest...)
			r.hangUp()
			r.network.become(refusing)
			r.Model.Close()
			agenttest.Eventually(t, "the agent holds no connection", func() bool { return r.descriptors() <= descriptors+spare })
			time.Sleep(2 * time.Second) // Those that wait for the next event end after one.
			if after := r.goroutines(); after > goroutines+spare {
				t.Errorf("%d goroutines before, %d after", goroutines, after)
			}
		})
	}
}

// largeBodies makes exchanges of a megabyte each way, fifty at a time: all together many times the memory.
func largeBodies(_ *testing.T, r *rig, _ *rand.Rand) {
	r.load(50, 4, sized(megabyte, megabyte), overHTTP2(sized(megabyte, megabyte)), sized(600_000, 600_000))
}

// gzipBodies are held as they were sent, and decoded one at a time. They leave room for events without a body.
func gzipBodies(t *testing.T, r *rig, choose *rand.Rand) {
	var compressed bytes.Buffer
	writer := gzip.NewWriter(&compressed)
	for range 10_000 {
		fmt.Fprintf(writer, "%x%x\n", choose.Uint64(), choose.Uint64())
	}
	_ = writer.Close()
	r.reflect(t, 8, 40, http.Header{"Content-Encoding": {"gzip"}}, compressed.Bytes())
	if lost := r.state().Events.Lost; len(lost) > 0 {
		t.Errorf("events are lost: %v", lost)
	}
}

// bombs are bodies that decode to a thousand times their size.
func bombs(t *testing.T, r *rig, _ *rand.Rand) {
	explode := func(to func(w io.Writer) io.WriteCloser) []byte {
		var compressed bytes.Buffer
		writer, zeros := to(&compressed), make([]byte, megabyte)
		for range 300 {
			_, _ = writer.Write(zeros)
		}
		_ = writer.Close()
		return compressed.Bytes()
	}
	for coding, bomb := range map[string][]byte{
		"gzip": explode(func(w io.Writer) io.WriteCloser { return gzip.NewWriter(w) }),
		"br":   explode(func(w io.Writer) io.WriteCloser { return brotli.NewWriterLevel(w, brotli.BestSpeed) }),
		"zstd": explode(func(w io.Writer) io.WriteCloser {
			writer, err := zstd.NewWriter(w, zstd.WithEncoderConcurrency(1))
			if err != nil {
				t.Fatal(err)
			}
			return writer
		}),
	} {
		r.reflect(t, 4, 3, http.Header{"Content-Encoding": {coding}}, bomb)
	}
}

// reflect posts a body to a path where the model gives it back, by so many clients so often each.
func (r *rig) reflect(t *testing.T, clients, each int, header http.Header, body []byte) {
	var group sync.WaitGroup
	for range clients {
		group.Go(func() {
			for range each {
				planned := plan{run: "reflected", number: r.number.Add(1), kind: reflected}
				outgoing, err := http.NewRequest(http.MethodPost, r.URL+"/v1/models/m:reflect", bytes.NewReader(body))
				if err != nil {
					t.Error(err)
					return
				}
				outgoing.Header = header.Clone()
				outgoing.Header.Set(requestIDHeader, planned.id())
				seen := sent{}
				if responded, err := r.http1.RoundTrip(outgoing); err == nil {
					got, err := io.ReadAll(responded.Body)
					responded.Body.Close()
					seen = sent{whole: err == nil && bytes.Equal(got, body), status: responded.StatusCode}
				}
				r.set(planned.id(), seen)
			}
		})
	}
	group.Wait()
}

// unreadResponses: clients read nothing of a response over HTTP/2 until others were served on the same
// connection.
func unreadResponses(t *testing.T, r *rig, _ *rand.Rand) {
	const clients = 48
	read := make(chan struct{})
	var group sync.WaitGroup
	for range clients {
		group.Go(func() { r.exchange(context.Background(), unreadUntil(read, overHTTP2(sized(100, 6<<20)))) })
	}
	agenttest.Eventually(t, "all responses have begun", func() bool { return len(r.model.copy()) >= clients })
	r.load(4, 50, overHTTP2(small()), overHTTP2(sized(100_000, 100_000)))
	close(read)
	group.Wait()
}

// crowd makes more exchanges at the same time than an agent has room for. Those for which it has none wait.
func (r *rig) crowd(t *testing.T, s sort, end func()) {
	t.Helper()
	clients, room := 2500, r.state().RequestLimit
	var group sync.WaitGroup
	for n := range clients {
		group.Go(func() { r.one(s) })
		if n%250 == 249 {
			agenttest.Eventually(t, "there are as many as have room", func() bool { return r.state().OpenRequests >= min(int64(n+1), room) })
		}
	}
	if open := r.state().OpenRequests; open > room {
		t.Errorf("%d requests are open, and %d may be", open, room)
	}
	end()
	group.Wait()
	t.Logf("%d of %d had room at once", room, clients)
}

// slowClients never come to the end of their request, and go.
func slowClients(t *testing.T, r *rig, _ *rand.Rand) {
	var slow []net.Conn
	for n := range 300 {
		id := plan{run: "left", number: uint64(n), kind: abandoned}.id()
		r.set(id, sent{})
		head := "POST /v1/models/m:predict HTTP/1.1\r\nHost: m\r\nX-Request-Id: " + id + "\r\n"
		announced := head + "Content-Length: 1000000\r\n\r\n"
		beginnings := []string{"", "P", head, head + "X-A: " + strings.Repeat("a", 4000), announced, announced + "a"}
		connection := r.Dial()
		defer connection.Close()
		fmt.Fprint(connection, beginnings[n%len(beginnings)])
		slow = append(slow, connection)
	}
	agenttest.Eventually(t, "the bodies that never come are waited for", func() bool { return r.state().OpenRequests >= 100 })
	stop := r.begin(4, small(), overHTTP2(small()), serverSentEvents(), streaming())
	for _, connection := range slow {
		fmt.Fprint(connection, "a")
	}
	r.goesOn(40)
	stop()
}

// crowdAtAdminPort holds connections of the admin port, and scrapes it all the time.
func crowdAtAdminPort(t *testing.T, r *rig, _ *rand.Rand) {
	address := strings.TrimPrefix(r.AdminURL, "http://")
	var held []net.Conn
	for n := range 2000 {
		connection, err := net.DialTimeout("tcp", address, time.Second)
		if err != nil {
			break // As many as the kernel takes.
		}
		held = append(held, connection)
		_, _ = io.WriteString(connection, []string{"", "G", "GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n"}[n%3])
	}
	r.load(4, 50, small(), overHTTP2(small()))
	if descriptors := r.descriptors(); descriptors > 500 {
		t.Errorf("%d descriptors are open", descriptors)
	}
	for _, connection := range held {
		connection.Close()
	}
}
