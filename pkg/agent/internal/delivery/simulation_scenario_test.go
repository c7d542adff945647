/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"bytes"
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

const forGood = 1000 * time.Hour

// answer is how a sink responds: a status, or one of the constants.
type answer string

const (
	accepted     answer = "202"
	noConnection answer = "no connection"
	hangs        answer = "hang"
	closes       answer = "closed connection"
	asksForPause answer = "Retry-After"
)

// failure makes a sink give an answer for a time. Its zero value has no effect.
type failure struct {
	answer   answer
	from, to time.Duration
}

func (f failure) overlaps(from, to time.Duration) bool { return f.from <= to && from < f.to }

// body is the data of an event. Without a chat, it has that many bytes, which cannot be shortened.
type body struct {
	bytes int
	chat  *chat
}

type chat struct {
	name           string
	data           []byte
	shortenedBytes int
}

// call is one exchange with the model.
type call struct {
	at     time.Duration
	bodies [2]body
	// poisoned is the kind of the event that always fails, if any.
	poisoned string
	// isPartitioned is true if its events are in the partition that fails.
	isPartitioned bool
	// isUnselected is true if the Trigger of the failing subscriber does not match its events.
	isUnselected bool
}

type scenario struct {
	seed uint64

	hasSpool, hasDeadLetterSink, isKServe, hasSmallMemory, hasUsageEvents bool
	// tightBytes is the size of the buffer, and of any spool, unless it is 0.
	tightBytes int64
	// isSteady is true if the calls are so evenly spaced that the overload steps can keep up, and no attempt hangs.
	isSteady bool

	// retry is delivery.retry, or nil.
	retry *int
	// payloadNoneAt is when the settings change to payload: None, or forGood.
	payloadNoneAt time.Duration
	// killAt is when the sidecar is killed and restarted beside its spool, or forGood.
	killAt time.Duration

	calls      []call
	shutdownAt time.Duration

	latency time.Duration
	outages []failure
	// Bodies above maxBytes get tooLarge, unless that is empty.
	maxBytes int
	tooLarge answer
	// forbidden is the kind of event that gets 403, and poison is the answer to a poisoned event.
	forbidden string
	poison    answer
	// subscriber fails the events of subscribedKinds, after they have reached a healthy subscriber.
	subscriber      failure
	subscribedKinds []string
	// Its Trigger may select only some calls, and only the events that have no attribute omitted.
	selectsCalls, selectsWhole bool
	// partition fails the events of a third of the calls.
	partition failure

	deadLetterOutage failure
	// limitsDeadLetters is true if the dead letter sink has the size limit of the sink.
	limitsDeadLetters bool
}

// offer is an event that a scenario offers to the sidecar, which may shed it.
type offer struct {
	at                  time.Duration
	kind, correlationID string
	body                body

	isPoisoned, isPartitioned, isUnselected bool
}

// listOffers returns the events of the calls, and a report for each minute and for the shutdown, in order.
func (s *scenario) listOffers() (offers []*offer) {
	const statusBytes = 301
	for i, c := range s.calls {
		add := func(kind string, b body) {
			offers = append(offers, &offer{
				at: c.at, kind: kind, correlationID: strconv.Itoa(i), body: b,
				isPoisoned:    c.poisoned == kind && s.poison != "",
				isPartitioned: c.isPartitioned && s.partition.answer != "",
				isUnselected:  c.isUnselected && s.selectsCalls,
			})
		}
		add(cloudevent.KindRequest, c.bodies[0])
		add(cloudevent.KindResponse, c.bodies[1])
		if s.hasUsageEvents {
			add(cloudevent.KindUsage, body{bytes: statusBytes})
		}
	}
	for at := time.Minute; at < s.shutdownAt+time.Minute && !s.isKServe; at += time.Minute {
		offers = append(offers, &offer{at: min(at, s.shutdownAt), kind: cloudevent.KindReport, body: body{bytes: statusBytes}})
	}
	slices.SortStableFunc(offers, func(a, b *offer) int { return cmp.Compare(a.at, b.at) })
	return offers
}

func (s *scenario) bufferBytes() int64 {
	if s.hasSmallMemory {
		return 16 << 20
	}
	return cmp.Or(s.tightBytes, 128<<20)
}

var callKinds = [2]string{cloudevent.KindRequest, cloudevent.KindResponse}

func newDefaultBuilder() *event.Builder {
	return event.NewBuilder(agentconfig.Config{}.SettingsFor(nil), event.Pod{})
}

var largeChats = sync.OnceValue(func() []*chat {
	picture := func(size int) string {
		return `{"role":"user","content":[{"type":"image_url","image_url":{"url":"data:image/png;base64,` +
			strings.Repeat("QUJD", size/4) + `"}}]}`
	}
	turn := `{"role":"user","content":"` + strings.Repeat("a few words ", 2000) + `"},`
	var chats []*chat
	for _, c := range [][2]string{
		{"picture", picture(800_000)}, {"picture", picture(1_500_000)},
		{"long chat", strings.Repeat(turn, 50) + `{"role":"user","content":"Why?"}`},
	} {
		text := `{"model":"m","messages":[` + c[1] + `]}`
		data := slices.Clip([]byte(text + strings.Repeat(" ", 1-len(text)%2)))
		shortened := newDefaultBuilder().Shorten(newTestEvent("", cloudevent.TypeRequest, "", data), event.OmittedSize)
		chats = append(chats, &chat{name: c[0], data: data, shortenedBytes: len(shortened.Data())})
	}
	return chats
})

var opaqueData = bytes.Repeat([]byte("x"), 3<<20)

// data has an odd capacity, which keeps it out of the buffer pool.
func (b body) data() []byte {
	if b.chat != nil {
		return b.chat.data
	}
	return opaqueData[:b.bytes:b.bytes]
}

func (b body) class() string {
	switch {
	case b.bytes > agentconfig.FallbackPayloadBytes:
		return "large"
	case b.bytes > 10_000:
		return "medium"
	default:
		return "small"
	}
}

func newTestEvent(id, eventType, correlationID string, data []byte) *event.Event {
	attributes := []event.Attribute{
		{Name: cloudevent.ID, Value: id},
		{Name: cloudevent.Type, Value: eventType},
		{Name: cloudevent.CorrelationID, Value: correlationID},
		{Name: cloudevent.HTTPMethod, Value: "POST"},
	}
	if len(data) > 0 && data[0] == '{' {
		attributes = append(attributes, event.Attribute{Name: cloudevent.Subject, Value: "/v1/chat/completions"})
		return event.New(attributes, "application/json", data)
	}
	return event.New(attributes, "application/octet-stream", data)
}

type dice struct{ *rand.Rand }

func (d dice) percent(chance int) bool { return d.IntN(100) < chance }

// between is uniform on a logarithmic scale.
func (d dice) between(low, high float64) float64 { return low * math.Pow(high/low, d.Float64()) }

func (d dice) seconds(low, high float64) time.Duration {
	return time.Duration(d.between(low, high) * float64(time.Second))
}

func oneOf[T any](d dice, values ...T) T { return values[d.IntN(len(values))] }

func drawScenario(seed uint64) scenario {
	d := dice{rand.New(rand.NewPCG(seed, 0))}
	s := scenario{seed: seed, payloadNoneAt: forGood, killAt: forGood, latency: d.seconds(0.002, 0.2)}
	if d.percent(50) {
		s.hasSpool, s.hasDeadLetterSink = d.percent(45), d.percent(30)
		s.isKServe, s.hasSmallMemory = d.percent(30), d.percent(25)
	}

	duration := d.seconds(10, 180)
	s.drawCalls(d, duration)
	s.shutdownAt = duration + oneOf(d, time.Second, d.seconds(30, 120), d.seconds(120, 300))

	draw := func(answers ...answer) failure {
		from := max(time.Duration((d.Float64()*1.2-0.2)*float64(duration)), 0)
		return failure{oneOf(d, answers...), from, from + d.seconds(2, 150)}
	}
	for range oneOf(d, 0, 0, 0, 1, 1, 2) {
		s.outages = append(s.outages, draw(noConnection, noConnection, hangs, "503", "503", asksForPause))
	}
	if d.percent(40) {
		s.maxBytes = oneOf(d, 1<<20, 1<<20, 300_000, 100_000)
		s.tooLarge = oneOf(d, "413", "413", "503", "503", "500", "400", closes)
		if s.maxBytes == 1<<20 && d.percent(10) {
			s.tooLarge = hangs // The sink stops reading.
		}
	}
	if d.percent(10) {
		s.forbidden = oneOf(d, cloudevent.KindRequest, cloudevent.KindResponse, cloudevent.KindReport)
	}
	if d.percent(20) {
		s.poison = oneOf(d, "500", "500", "503", "400", hangs)
		for range 1 + d.IntN(3) {
			s.calls[d.IntN(len(s.calls))].poisoned = oneOf(d, callKinds[:]...)
		}
	}
	if d.percent(30) {
		s.subscriber = draw("500", "500", "503", hangs, hangs)
		if d.percent(30) {
			s.subscriber.to = forGood
		}
		all := []string{cloudevent.KindRequest, cloudevent.KindResponse, cloudevent.KindReport}
		s.subscribedKinds = oneOf(d, all, all[:2], all[:1], all[1:2])
	}
	if d.percent(8) {
		s.partition = draw("500", "503")
		s.partition.to += oneOf(d, 0, d.seconds(60, 300))
		for i := range s.calls {
			s.calls[i].isPartitioned = d.percent(33)
		}
	}
	if s.subscriber.answer != "" {
		s.drawTrigger(d)
	}
	if d.percent(12) {
		s.retry = new(oneOf(d, 0, 3, 10))
		s.hasDeadLetterSink = d.percent(60)
	}
	if s.hasDeadLetterSink && d.percent(40) {
		s.deadLetterOutage = draw(noConnection, "503", hangs)
		s.deadLetterOutage.to += oneOf(d, 0, forGood)
	}
	s.limitsDeadLetters = s.hasDeadLetterSink && d.percent(30)
	if d.percent(8) {
		s.payloadNoneAt = time.Duration(d.Float64() * float64(s.shutdownAt))
	}
	if s.hasSpool && d.percent(30) {
		s.killAt = time.Duration(d.Float64() * float64(duration))
	}
	return s
}

func (s *scenario) drawTrigger(d dice) {
	// Knative's Broker reports a subscriber's failure with 500, so 503 comes from a sink without Triggers.
	s.selectsWhole = s.subscriber.answer != "503" && d.percent(35)
	if s.selectsCalls = d.percent(30); s.selectsCalls {
		selectedPercent := oneOf(d, 10, 50)
		for i := range s.calls {
			s.calls[i].isUnselected = !d.percent(selectedPercent)
		}
	}
}

func (s *scenario) drawCalls(d dice, duration time.Duration) {
	count := int(oneOf(d, d.between(1, 10), d.between(1, 10), d.between(10, 100), d.between(10, 100), d.between(100, 600)))
	if d.percent(3) {
		count = int(d.between(600, 3000))
	}
	mediumPercent := [2]int{oneOf(d, 0, 0, 20, 100), oneOf(d, 0, 0, 0, 20, 100)}
	// Few bodies are large, because the spool really writes them.
	largePercent, largeSide := min(oneOf(d, 0, 0, 10, 30, 100), max(1200/count, 1)), oneOf(d, 0, 0, 1)
	largestMedium := min(oneOf(d, 40_000.0, 600_000), max(6e7/float64(count), 40_000))
	burstAt, burstPercent := time.Duration(d.Float64()*float64(duration)), oneOf(d, 0, 0, 50)

	for range count {
		c := call{at: time.Duration(d.Float64() * float64(duration))}
		if d.percent(burstPercent) {
			c.at = min(burstAt+d.seconds(0.001, 1), duration)
		}
		for side := range c.bodies {
			b := &c.bodies[side]
			switch isLarge := side == largeSide && d.percent(largePercent); {
			case isLarge && side == 0 && d.percent(60):
				b.chat = oneOf(d, largeChats()...)
				b.bytes = len(b.chat.data)
			case isLarge:
				b.bytes = int(d.between(750_000, 2_500_000)) | 1
			case d.percent(mediumPercent[side]):
				b.bytes = int(d.between(20_000, largestMedium)) | 1
			default:
				b.bytes = int(d.between(200, 8000)) | 1
			}
		}
		s.calls = append(s.calls, c)
	}
	slices.SortFunc(s.calls, func(a, b call) int { return cmp.Compare(a.at, b.at) })
}
