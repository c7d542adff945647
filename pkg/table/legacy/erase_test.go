/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// breaking is a folder that fails once, before or after it did what it was asked for.
type breaking struct {
	table.Directory
	calls, failAt int
	after         bool
}

func (b *breaking) do(change func() error) error {
	b.calls++
	if b.calls != b.failAt {
		return change()
	}
	if b.after {
		return errors.Join(change(), errors.New("it breaks after"))
	}
	return errors.New("it breaks before")
}

func (b *breaking) Write(ctx context.Context, file table.File, write func(io.Writer) error) error {
	return b.do(func() error { return b.Directory.Write(ctx, file, write) })
}

func (b *breaking) Delete(ctx context.Context, file table.File) error {
	return b.do(func() error { return b.Directory.Delete(ctx, file) })
}

func (b *breaking) DeleteEarlier(ctx context.Context, name string) error {
	return b.do(func() error { return b.Directory.DeleteEarlier(ctx, name) })
}

var person = table.Filter{Where: map[string]string{"user_id": "42"}}

// TestErase: exchanges of a person are in finished files, in files that are written again, in the store, and wait for
// their other half. Then they are nowhere, and all others are there once. So it is after a failure at any moment, a
// restart, and a second call.
func TestErase(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	for failAt, failed := 0, true; failed; failAt++ {
		for _, after := range []bool{false, true} {
			failed = erase(t, &breaking{Directory: table.Directory(t.TempDir()), after: after}, failAt)
		}
	}
}

// erase reports whether the files were asked so often that they failed.
func erase(t *testing.T, files *breaking, failAt int) (failed bool) {
	options := func(o *table.Options) { o.Files, o.FileBytes, o.NoSync = files, 3000, true }
	to, clock := open(t, options)
	persons, others := 0, 0
	var all []*cloudevents.Event
	ask := func(isPerson, isAnswered bool) {
		user, text, service := "7", "{}", "fraud"
		if isPerson {
			user, text = "42", `"the person's SECRET"`
			if persons == 0 {
				service = "persons"
			}
			persons++
		} else {
			others++
		}
		events := []*cloudevents.Event{event("request", persons+others, clock.Time, text, "userid", user, "inferenceservicename", service)}
		if isAnswered {
			events = append(events, event("response", persons+others, clock.Time, text, "userid", user, "inferenceservicename", service))
		}
		add(t, to, events...)
		all = append(all, events...)
	}
	later := func(by time.Duration) {
		clock.Time = clock.Add(by)
		if err := pass(t, to); err != nil {
			t.Fatal(err)
		}
	}
	for n := range 9 { // These files are finished later.
		ask(n%3 == 0, true)
		clock.Time = clock.Add(time.Hour)
	}
	later(24 * time.Hour)
	ask(true, true)
	later(2 * time.Hour)
	ask(true, true)
	ask(true, false)
	ask(false, false)

	files.calls, files.failAt = 0, failAt
	erased, err := to.Erase(t.Context(), person)
	failed, files.failAt = files.calls >= failAt, 0
	switch {
	case failAt == 0 || !failed:
		if err != nil || erased.Exchanges != persons || len(erased.Remains) > 0 {
			t.Errorf("erased %+v, %v, want %d exchanges", erased, err, persons)
		}
	case err == nil && len(erased.Remains) == 0:
		t.Errorf("failure %d isn't told: %+v", failAt, erased)
	default:
		to.Close()
		dir := to.Dir
		to, _ = open(t, func(o *table.Options) { options(o); o.Dir, o.Now = dir, clock.now })
		if again, err := to.Erase(t.Context(), person); err != nil || len(again.Remains) > 0 {
			t.Errorf("failure %d, and then %+v, %v", failAt, again, err)
		}
	}

	for x, err := range to.Find(t.Context(), person) {
		t.Errorf("found %v, %v", x, err)
	}
	if empty, err := files.List(t.Context(), "day=2026-12-21/models.persons."); err != nil || len(empty) > 0 {
		t.Errorf("failure %d, after %t: nothing is in %v, %v", failAt, files.after, empty, err)
	}
	add(t, to, all...) // A Broker may send them again.
	for _, r := range rowsIn(t, string(files.Directory)) {
		if r.Metadata["userid"] != "7" {
			t.Errorf("failure %d, after %t: a file has %s", failAt, files.after, *r.CorrelationID)
		}
	}
	if store, err := os.ReadFile(filepath.Join(to.Dir, "sidenote.db")); err != nil || bytes.Contains(store, []byte("SECRET")) {
		t.Errorf("failure %d: the store still has a secret, %v", failAt, err)
	}
	write(t, to)
	rows, ids := rowsIn(t, string(files.Directory)), make(map[string]bool)
	for _, r := range rows {
		ids[*r.CorrelationID] = true
	}
	if len(rows) != others || len(ids) != others {
		t.Errorf("failure %d, after %t: %d rows of %d exchanges, want %d", failAt, files.after, len(rows), len(ids), others)
	}
	return failed
}

// TestEraseMeanwhile: events come and files are written while a person's exchanges are erased. All others are there once.
func TestEraseMeanwhile(t *testing.T) {
	to, _ := open(t, func(o *table.Options) { o.FileBytes, o.FlushInterval, o.NoSync = 2000, 0, true })
	var senders sync.WaitGroup
	var done atomic.Bool
	const each, atOnce = 20, 4
	for sender := range atOnce {
		senders.Go(func() {
			for n := sender*each + 1; n <= (sender+1)*each; n++ {
				user := fmt.Sprint(41 + n%2)
				for _, kind := range []string{"request", "response"} {
					if err := to.Add(event(kind, n, noon, "{}", "userid", user)); err != nil {
						t.Error(err)
					}
				}
			}
		})
	}
	go func() {
		senders.Wait()
		done.Store(true)
	}()
	erased := 0
	for last := false; !last; {
		last = done.Load()
		some, err := to.Erase(t.Context(), person)
		if err := errors.Join(err, pass(t, to)); err != nil {
			t.Fatal(err)
		}
		erased += some.Exchanges
	}
	write(t, to)
	rows, ids := rowsIn(t, to.Dir), make(map[string]bool)
	for _, r := range rows {
		ids[*r.CorrelationID+r.Metadata["userid"]] = true
	}
	// A half that waited was erased alone, and then the other one.
	if half := atOnce * each / 2; len(rows) != half || len(ids) != half || erased < half {
		t.Errorf("%d rows of %d exchanges, want %d. %d were erased", len(rows), len(ids), half, erased)
	}
}

// TestKeep deletes whole days, and what the table knows of agents that ended before.
func TestKeep(t *testing.T) {
	to, clock := open(t, func(o *table.Options) { o.RetentionDays, o.NoSync = 2, true })
	for n := range 5 {
		agent := fmt.Sprint("agent-of-day-", n)
		add(t, to, event("request", 1, clock.Time, "{}", "agentinstance", agent), event("response", 1, clock.Time, "{}", "agentinstance", agent),
			event("report", 1, clock.Time, `{"final":true}`, "agentinstance", agent, "agentsequence", "3"))
		clock.Time = clock.AddDate(0, 0, 1)
		if err := pass(t, to); err != nil {
			t.Fatal(err)
		}
	}
	for range 60 {
		clock.Time = clock.Add(time.Minute)
		if err := to.Write(t.Context(), false); err != nil {
			t.Fatal(err)
		}
	}
	// It is the 26th now. The 24th is as long ago as the 2 days, and the 23rd has ended before.
	folders, err := filepath.Glob(filepath.Join(to.Dir, "day=*"))
	if err != nil {
		t.Fatal(err)
	}
	for i, folder := range folders {
		folders[i] = filepath.Base(folder)
	}
	var known []string
	verdicts, err := to.Completeness(time.Time{})
	for _, verdict := range verdicts {
		known = append(known, verdict.ProvenUntil.Format(time.DateTime))
	}
	if want := []string{"day=2026-12-24", "day=2026-12-25"}; !slices.Equal(folders, want) {
		t.Errorf("the table has %v, want %v", folders, want)
	}
	if want := []string{"2026-12-25 12:00:00", "2026-12-24 12:00:00"}; err != nil || !slices.Equal(known, want) {
		t.Errorf("the table knows agents of %v, want %v, %v", known, want, err)
	}
}

// unreachable is a folder that says whose it is only now and then, as a bucket does.
type unreachable struct {
	table.Directory
	away bool
}

func (u *unreachable) Claim(ctx context.Context, owner string) (string, error) {
	if u.away {
		return "", table.ErrAway
	}
	return u.Directory.Claim(ctx, owner)
}

// TestKeepWaitsForTheBucket, and deletes an old day as soon as it is there again.
func TestKeepWaitsForTheBucket(t *testing.T) {
	files := &unreachable{Directory: table.Directory(t.TempDir())}
	to, clock := open(t, func(o *table.Options) { o.Files, o.RetentionDays, o.NoSync = files, 2, true })
	add(t, to, event("request", 1, noon, "{}"))
	write(t, to)
	requireRows(t, string(files.Directory), 1)
	clock.Time = clock.AddDate(0, 0, 5)
	write(t, to)
	for n := range 70 {
		files.away = n > 50 && n < 68
		_ = to.Write(t.Context(), false) // It says that the bucket is away.
	}
	if left, err := files.List(t.Context(), "day="); err != nil || len(left) > 0 {
		t.Errorf("the table still has %v, %v", left, err)
	}
}

// TestAClockThatIsWrongForAMoment deletes nothing, and parts no exchange. One that is behind may be so for longer: a machine
// starts with the time of its last end, or without any.
func TestAClockThatIsWrongForAMoment(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	for years, looks := range map[int]int{1: 1, -1: 2, -50: 5} {
		to, clock := open(t, func(o *table.Options) { o.RetentionDays, o.NoSync = 2, true })
		exchanges := 0
		for n := range 200 {
			right, isWrong := clock.Time, n%70 >= 5 && n%70 < 5+looks
			add(t, to, event("request", n+1, right, "{}"))
			if isWrong {
				clock.Time = clock.AddDate(years, 0, 0)
			}
			if err := to.Write(t.Context(), false); err != nil && years != -50 {
				t.Fatal(err)
			}
			if isWrong {
				exchanges++
				add(t, to, event("request", n+1001, right, "{}"), event("response", n+1001, right, "{}"))
			}
			clock.Time = right.Add(time.Minute)
			exchanges++
			add(t, to, event("response", n+1, clock.Time, "{}"))
		}
		write(t, to)
		rows := rowsIn(t, to.Dir)
		if len(rows) != exchanges {
			t.Errorf("%d years: %d rows of %d exchanges", years, len(rows), exchanges)
		}
		for _, r := range rows {
			if r.RequestSequence == nil || r.ResponseSequence == nil || r.Time.Year() != 2026 {
				t.Errorf("%d years: half an exchange, or one at another time: %s", years, r.Time)
			}
		}
	}
}
