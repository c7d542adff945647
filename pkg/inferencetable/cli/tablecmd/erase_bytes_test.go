/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/klauspost/compress/zstd"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
)

// TestEraseLeavesNoBytes erases people from random workloads, in which events arrive in any order and more than once.
// It then searches all files for their names, without the help of the table.
func TestEraseLeavesNoBytes(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			source := clitest.NewTableWith(t, func(options *db.Options) { options.SegmentBytes = 8 << 10 << random.IntN(4) })
			people := []string{"Adelheid", "Bartholomew", "Cornelius", "Dorothea"}
			var events []*cloudevents.Event
			for n := range 40 {
				events = append(events, newPersonalChat(t, random, n, people[n%len(people)])...)
			}
			random.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })

			deliver := func(events []*cloudevents.Event) {
				for _, event := range events {
					if err := source.Handler.Ingest(t.Context(), event); err != nil {
						t.Fatal(err)
					}
					if random.IntN(25) == 0 {
						source.MustFlush()
					}
				}
			}
			erase := func(name, filter string) {
				if len(findBytes(t, source.Dir, name)) == 0 {
					t.Fatalf("the search does not find %s before the erasure", name)
				}
				clitest.CheckResult(t, cli.Run(t, "erase --yes --max-delete=99 --from "+source.URL+" "+filter), 0)
				if paths := findBytes(t, source.Dir, name); len(paths) > 0 {
					t.Errorf("after erase %s, %s is still in %s", filter, name, paths)
				}
			}

			deliver(events[:len(events)*3/4])
			erase("Adelheid", "Adelheid")
			// A response that waits for its request is not known to be the user's yet.
			for _, event := range events {
				if event.Type() == requestType {
					deliver([]*cloudevents.Event{event})
				}
			}
			erase("Bartholomew", "--where user_id=user-Bartholomew")
			deliver(events)
			source.MustFlush()
			if paths := findBytes(t, source.Dir, "Bartholomew"); len(paths) > 0 {
				t.Errorf("late events of an erased user are in %s", paths)
			}
			erase("Cornelius", "--where session_id=session-Cornelius")
			clitest.CheckResult(t, cli.Run(t, "find Dorothea --from "+source.URL), 0, "10 of 10 requests")
		})
	}
}

const requestType = "io.kubeflow.serving.inference.request"

// newPersonalChat returns the events of an exchange that has a name in both bodies, in its session and in its user. The
// user is in an attribute, or only in the body of the request.
func newPersonalChat(t *testing.T, random *rand.Rand, n int, name string) []*cloudevents.Event {
	bodies := []string{
		fmt.Sprintf(`{"user":"user-%s","messages":[{"role":"user","content":"I am %[1]s"}]}`, name),
		fmt.Sprintf(`{"choices":[{"message":{"content":"Hello %s"}}]}`, name),
	}
	sentAt := time.Now().Add(-time.Duration(1+random.IntN(72)) * time.Hour)
	hasAttribute := random.IntN(2) == 0

	var events []*cloudevents.Event
	for i, eventType := range []string{requestType, "io.kubeflow.serving.inference.response"} {
		event := cloudevents.New()
		event.SetID(fmt.Sprint(n, eventType))
		event.SetSource("my-model")
		event.SetSubject("/v1/chat/completions")
		event.SetType(eventType)
		event.SetTime(sentAt)
		event.SetExtension("agentinstance", "my-agent")
		event.SetExtension("agentsequence", 2*n+i+1)
		event.SetExtension("correlationid", fmt.Sprint("exchange-", n))
		event.SetExtension("sessionid", "session-"+name)
		if hasAttribute {
			event.SetExtension("userid", "user-"+name)
		}
		if err := event.SetData("application/json", []byte(bodies[i])); err != nil {
			t.Fatal(err)
		}
		events = append(events, &event)
	}
	return events
}

// findBytes returns the files that have a text in their name, in their bytes, or in one of their zstd frames.
func findBytes(t *testing.T, dir, text string) []string {
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		t.Fatal(err)
	}
	defer decoder.Close()

	const frameMagic = "\x28\xb5\x2f\xfd"
	var paths []string
	for path, content := range clitest.ReadTree(t, dir) {
		searched := bytes.NewBufferString(path + content)
		for rest := content; strings.Contains(rest, frameMagic); rest = rest[1:] {
			rest = rest[strings.Index(rest, frameMagic):]
			if err := decoder.Reset(strings.NewReader(rest)); err == nil {
				_, _ = io.Copy(searched, decoder) // It fails at the bytes after the frame.
			}
		}
		if bytes.Contains(searched.Bytes(), []byte(text)) {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}
