//go:build wire

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

var (
	earlierAgent = flag.String("wire.earlier", "", "path of the sidecar that is taken to be right")
	currentAgent = flag.String("wire.current", "", "path of the sidecar under test")
	wireSeed     = flag.Uint64("wire.seed", 1, "seed of the first session")
	wireCount    = flag.Int("wire.exchanges", 20_000, "number of exchanges, of which a quarter use TLS")
)

// volatileAttributes differ between two runs of a session.
var volatileAttributes = []string{"correlationid", "agentsequence", "agentinstance", "durationms", "firstbytems"}

// rulesBrokenBefore06 cannot be compared with 0.5, which is late to notice what happens to an idle connection, and
// leaves one open after a refused upgrade.
var rulesBrokenBefore06 = []string{
	"not with bytes that arrive while it is idle", "not once the model has closed it",
	"no tunnel that the client has not asked for",
}

// TestWireAgainstEarlierBuild plays the rules and seeded sessions through two sidecars, and compares what the client,
// the model and the sink see. A session can race with a sidecar's timers, so one that differs is played again. It
// fails if the current sidecar then keeps showing what the earlier one never does.
func TestWireAgainstEarlierBuild(t *testing.T) {
	const batchSize, repeats = 32, 6
	seed := *wireSeed
	for hasTLS, count := range map[bool]int{false: *wireCount * 3 / 4, true: *wireCount / 4} {
		earlier, current := startBuild(t, *earlierAgent, hasTLS), startBuild(t, *currentAgent, hasTLS)
		var batch []wireScript
		for _, rule := range wireRules {
			if slices.Contains(rulesBrokenBefore06, rule.name) {
				continue
			}
			batch = append(batch, wireScript{rule.name, func(s *wireSession) int { return min(len(rule.play(s)), 1) }})
		}
		exchanges, raced := 0, 0
		for ; exchanges < count && !t.Failed(); batch = nil {
			for ; len(batch) < batchSize; seed++ {
				batch = append(batch, randomScript(seed))
			}
			want, played := earlier.playAll(t, batch)
			got, _ := current.playAll(t, batch)
			exchanges += played
			for i, script := range batch {
				if strings.Contains(got[i], "<timeout>") {
					t.Errorf("%s has stalled:\n%s", script.name, got[i])
				}
				if got[i] == want[i] {
					continue
				}
				raced++
				again := slices.Repeat([]wireScript{script}, repeats)
				wanted, _ := earlier.playAll(t, again)
				gotten, _ := current.playAll(t, again)
				wanted = append(wanted, want[i])
				news := slices.DeleteFunc(gotten, func(seen string) bool { return slices.Contains(wanted, seen) })
				if len(news) > repeats/2 {
					t.Errorf("%s: %s, in\n%s", script.name, firstDifference(news[0], want[i]), news[0])
				} else {
					t.Logf("%s has raced: %s", script.name, firstDifference(got[i], want[i]))
				}
			}
		}
		t.Logf("TLS %t: %d exchanges, and %d sessions that were played again", hasTLS, exchanges, raced)
	}
}

func firstDifference(got, want string) string {
	gotLines, wantLines := strings.Split(got+"\n", "\n"), strings.Split(want+"\n", "\n")
	i := 0
	for gotLines[i] == wantLines[i] {
		i++
	}
	return fmt.Sprintf("got %s, want %s", gotLines[i], wantLines[i])
}

// wireScript plays a session, and returns the number of its exchanges.
type wireScript struct {
	name string
	play func(*wireSession) int
}

// wireBuild is a sidecar's process, with the events of each session.
type wireBuild struct {
	*wireRig
	sessionCount, eventCount int
}

func startBuild(t *testing.T, program string, hasTLS bool) *wireBuild {
	launch := agenttest.Process(func(args []string) *exec.Cmd { return exec.Command(program, args...) })
	return &wireBuild{wireRig: startWire(t, hasTLS, func(options ...agenttest.Option) *agenttest.Harness {
		return agenttest.NewHarness(t, launch, options...)
	})}
}

// playAll plays sessions at the same time, and returns their transcripts and the number of their exchanges.
func (b *wireBuild) playAll(t *testing.T, scripts []wireScript) (transcripts []string, exchanges int) {
	sessions, counts := make([]*wireSession, len(scripts)), make([]int, len(scripts))
	var playing sync.WaitGroup
	for i, script := range scripts {
		b.sessionCount++
		sessions[i] = b.open(t, fmt.Sprintf("%07d", b.sessionCount))
		playing.Go(func() {
			counts[i] = script.play(sessions[i])
			sessions[i].close()
		})
	}
	playing.Wait()
	b.WaitIdle()

	events := make(map[string][]string)
	all := b.Sink.Events()
	for _, e := range all[b.eventCount:] {
		attributes := maps.Clone(e.Extensions())
		maps.DeleteFunc(attributes, func(name string, _ any) bool { return slices.Contains(volatileAttributes, name) })
		path := "/" + sessionPattern.FindString(e.Subject())
		events[path] = append(events[path],
			fmt.Sprintf("sink: %s %s %s %v %q", e.Subject(), e.Kind(), e.DataContentType(), attributes, abbreviate(e.Data())))
	}
	b.eventCount = len(all)
	for i, s := range sessions {
		b.sessions.Delete(s.path[1:])
		lines := append(s.transcript, slices.Sorted(slices.Values(events[s.path]))...)
		transcripts = append(transcripts, strings.ReplaceAll(strings.Join(lines, "\n"), s.path[1:], "PATH"))
		exchanges += counts[i]
	}
	return transcripts, exchanges
}

func randomScript(seed uint64) wireScript {
	return wireScript{fmt.Sprint("seed ", seed), func(s *wireSession) (exchanges int) {
		x := randomExchange{wireSession: s, Rand: rand.New(rand.NewPCG(seed, 0))}
		for goesOn := true; goesOn; goesOn = x.play(exchanges) && exchanges < 8 {
			exchanges++
		}
		return exchanges
	}}
}

type randomExchange struct {
	*wireSession
	*rand.Rand
}

func (x randomExchange) oneIn(n int) bool { return x.IntN(n) == 0 }

func (x randomExchange) pick(choices ...string) string { return choices[x.IntN(len(choices))] }

func (x randomExchange) some(lines ...string) (header string) {
	for _, line := range lines {
		if x.oneIn(5) {
			header += line + "\r\n"
		}
	}
	return header
}

// wireBody is a body in two halves, framed for the wire. Each exchange has other bytes, so that none can pass for another.
type wireBody struct {
	header, first, second string
	// firstSize is the size of the first half without its framing.
	firstSize int
}

func (x randomExchange) body(framing string) wireBody {
	sizes := []int{2, 100, 100, 1000, 1000, 3000, 5000, 9000, 40_000}
	size := sizes[x.IntN(len(sizes))]
	if x.oneIn(100) {
		size = 400_000
	}
	data := strings.Repeat(fmt.Sprintf("%016x", x.Uint64()), size/16+1)[:size]
	b := wireBody{first: data[:size/2], second: data[size/2:], firstSize: size / 2}
	switch framing {
	case "sized":
		b.header = fmt.Sprintf("Content-Length: %d\r\n", size)
	case "chunked":
		b.header = "Transfer-Encoding: chunked\r\n" + x.some("Trailer: X-Sum")
		b.first = fmt.Sprintf("%x\r\n%s\r\n", len(b.first), b.first)
		b.second = fmt.Sprintf("%x\r\n%s\r\n0\r\n%s\r\n", len(b.second), b.second, x.some("X-Sum: 1", "X-Late: 2"))
	case "none":
		return wireBody{}
	}
	return b
}

// play plays one exchange, and reports whether the client's connection can take another.
func (x randomExchange) play(number int) bool {
	method := x.pick("POST", "POST", "POST", "POST", "PUT", "GET", "HEAD", "DELETE")
	version, framing := "1.1", x.pick("sized", "sized", "sized", "chunked", "none")
	if x.oneIn(15) {
		version, framing = "1.0", x.pick("sized", "none")
	}
	target := fmt.Sprint(x.path, "/", number, x.pick("", "", "/a|b", "/%2f", "//x", "?a=1;b", "?", "/ü"))
	header := x.some("User-Agent: a", "User-Agent: b", "Content-Type: application/json", "Te: trailers", "Te: gzip",
		"Connection: keep-alive", "Connection: x-a, x-forwarded-for", "X-A: 1", "x-b: 1", "X-B: 2", "X-Empty:",
		"X-Forwarded-For: 192.0.2.1", "Forwarded: for=a", "Keep-Alive: timeout=5", "Proxy-Connection: a",
		"Accept-Encoding: gzip", "X-Request-Id: r")
	if x.oneIn(20) {
		header += x.pick("Connection: close\r\n", "Connection: Upgrade\r\nUpgrade: h2c\r\n", "Upgrade: websocket\r\n")
	}
	if x.oneIn(25) {
		x.client.send("GET ", target, " HTTP/1.1\r\nHost: m\r\n", wireWebSocket, header, "\r\n")
		return x.playUpgrade()
	}

	upload := x.body(framing)
	head := fmt.Sprint(method, " ", target, " HTTP/", version, "\r\nHost: m\r\n", header, upload.header)
	switch stage := x.IntN(20); {
	case framing == "none" || stage >= 6:
		x.client.send(head, "\r\n", upload.first, upload.second)
		x.modelReadsHead()
	case stage < 2 && version == "1.1":
		x.client.send(head, "Expect: 100-continue\r\n\r\n")
		x.modelReadsHead()
		if x.oneIn(3) {
			x.model.send("HTTP/1.1 ", x.pick("401 No\r\n", "413 No\r\nConnection: close\r\n", "200 OK\r\nConnection: close\r\n"),
				"Content-Length: 0\r\n\r\n")
			x.clientReadsHead()
			return false
		}
		x.model.send("HTTP/1.1 100 Continue\r\n\r\n")
		x.clientReadsHead()
		x.client.send(upload.first, upload.second)
	default:
		if !x.playPausedUpload(head+"\r\n", upload) {
			return false
		}
	}
	x.modelReads(-1)
	return x.playResponse()
}

// playPausedUpload reports whether the client has sent the whole body, and still waits for the response.
func (x randomExchange) playPausedUpload(head string, upload wireBody) bool {
	if x.oneIn(2) {
		x.client.send(head, upload.first)
		x.modelReadsHead()
	} else {
		x.client.send(head)
		x.modelReadsHead()
		if x.oneIn(8) {
			return false
		}
		x.client.send(upload.first)
	}
	x.modelReads(upload.firstSize)

	switch x.IntN(15) {
	case 0: // The client leaves.
	case 1:
		x.model.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n")
		x.clientReadsHead()
		x.client.send(upload.second)
		x.modelReads(-1)
		x.model.send("0\r\n\r\n")
		x.clientReads(-1)
	case 2:
		x.model.send("HTTP/1.1 ", x.pick("200 OK", "302 Found", "413 No"), "\r\nContent-Length: 0\r\n\r\n")
		x.clientReadsHead()
	case 3:
		x.model.Close()
		time.Sleep(50 * time.Millisecond) // Nothing shows when a sidecar before 0.7 has noticed.
		x.client.send(upload.second)
		x.readsToEnd("client", x.client)
	case 4, 5, 6:
		x.respondEarly(x.pick(earlyResponses...))
		x.client.send(upload.second)
		x.modelReads(-1)
		x.clientReadsHead()
		x.clientReads(-1)
	default:
		x.client.send(upload.second)
		return true
	}
	return false
}

func (x randomExchange) playResponse() bool {
	for x.request.Method != "" && x.oneIn(15) {
		x.model.send("HTTP/1.1 ", x.pick("102 Processing\r\n", "103 Early Hints\r\nLink: </a>\r\n"), "\r\n")
		x.clientReadsHead()
	}
	switch x.IntN(60) {
	case 0: // The client leaves.
		return false
	case 1:
		x.model.send(x.pick("", "HTTP/1.1 200 OK\r\nA: b", "nonsense\r\n\r\n", "HTTP/1.1 200 OK\r\nContent-Length: x\r\n\r\n",
			wireSwitch+"\r\n"))
		x.model.Close()
		x.readsToEnd("client", x.client)
		return false
	}

	status := x.pick("200 OK", "200 OK", "200 OK", "200 OK", "200 OK", "201 Made", "204 None", "304 Same", "404 No", "500 No")
	version, framing := "1.1", x.pick("sized", "sized", "sized", "sized", "chunked", "chunked", "none", "to close")
	if x.oneIn(20) {
		version, framing = "1.0", x.pick("sized", "to close")
	}
	answer := x.body(framing)
	if framing == "none" {
		answer.header = "Content-Length: 0\r\n"
	}
	if x.request.Method == "HEAD" || status == "204 None" || status == "304 Same" {
		answer = wireBody{header: answer.header}
	}
	head := fmt.Sprint("HTTP/", version, " ", status, "\r\n", answer.header,
		x.some("Content-Type: application/json", "Set-Cookie: a=1", "Set-Cookie: b=2", "Connection: x-a", "X-A: 1",
			"Keep-Alive: timeout=5", "Connection: keep-alive", "Upgrade: h2", "Pragma: no-cache"))
	if x.oneIn(20) {
		head += "Connection: close\r\n"
	}
	head += "\r\n"

	if answer.firstSize == 0 || x.IntN(3) > 0 {
		x.model.send(head, answer.first, answer.second)
		x.clientReadsHead()
	} else if !x.playPausedAnswer(head, answer) {
		return false
	}
	if framing == "to close" {
		x.model.Close()
	}
	x.clientReads(-1)

	// A response without a body can leave its connection idle before the model closes it.
	if x.oneIn(20) || (framing == "to close" && !x.response.Close) {
		x.model.send(x.pick("", "HTTP/1.1 408 Idle\r\nContent-Length: 0\r\n\r\n", wireOK))
		if x.oneIn(2) {
			x.model.Close()
		}
		time.Sleep(100 * time.Millisecond) // The earlier build needs time to notice.
	}
	return !x.response.Close
}

// playPausedAnswer reports whether the model has sent the whole body.
func (x randomExchange) playPausedAnswer(head string, answer wireBody) bool {
	x.model.send(head)
	x.clientReadsHead()
	x.model.send(answer.first)
	x.clientReads(answer.firstSize)
	switch x.IntN(10) {
	case 0: // The client leaves.
		return false
	case 1:
		x.model.Close()
		x.clientReads(-1)
		return false
	}
	x.model.send(answer.second)
	return true
}

func (x randomExchange) playUpgrade() bool {
	x.modelReadsHead()
	if x.oneIn(3) {
		return x.playResponse()
	}
	x.model.send(wireSwitch, wireWebSocket, x.some("Sec-WebSocket-Accept: a", "Keep-Alive: 1"), "\r\n", x.pick("", "\x81\x01a"))
	x.clientReadsHead()
	x.client.send("\x81\x81\x00\x00\x00\x00b")
	x.note("model", readPart(x.model.reader, 7, nil))
	x.model.send("\x81\x01c")
	if x.oneIn(2) {
		x.model.Close()
		x.readsToEnd("client", x.client)
	} else {
		x.note("client", readPart(x.client.reader, 3, nil))
	}
	return false
}
