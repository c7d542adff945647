//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/parquet-go/parquet-go"
)

// TestTable: kills, a wrong clock and a broken file happen to one table in any order, between hostile events.
func TestTable(t *testing.T) {
	inRounds(t, func(t *testing.T, choose *rand.Rand) {
		r := newTableRig(t, choose)
		stories := []func(){r.isKilled, r.hasABrokenFile, func() { r.hasAWrongClock([]time.Duration{year, -year}[choose.IntN(2)], choose.IntN(2) == 0) }}
		choose.Shuffle(len(stories), func(i, j int) { stories[i], stories[j] = stories[j], stories[i] })
		for n, story := range stories {
			person := fmt.Sprint("person-", n)
			r.deliver(r.shuffled(append(r.ordinary(person, 50, sidenotesAgent, kservesLogger), r.hostile(300, attributes...)...)))
			r.holds()
			story()
			r.erase(person)
			r.holds()
			if t.Failed() {
				return
			}
		}
	})
}

// TestTableTakesHostileEvents: whatever an attribute says, the ordinary exchanges are found.
func TestTableTakesHostileEvents(t *testing.T) {
	for _, attribute := range attributes {
		t.Run(attribute, func(t *testing.T) {
			inRounds(t, func(t *testing.T, choose *rand.Rand) {
				r := newTableRig(t, choose)
				r.deliver(r.shuffled(append(r.ordinary("anna", 20, sidenotesAgent, kservesLogger), r.hostile(2*len(odd), attribute)...)))
				r.holds()
			})
		})
	}
	t.Run("too many", func(t *testing.T) {
		inRounds(t, func(t *testing.T, choose *rand.Rand) {
			r := newTableRig(t, choose)
			r.deliver(append(r.ordinary("anna", 20, sidenotesAgent), r.crowded()...))
			r.holds()
			r.erase("anna")
			r.holds()
		})
	})
}

// isKilled at any moment, also while it erases: what it took is there once, and what it erased is nowhere.
func (r *tableRig) isKilled() {
	r.whileKilled(func() { r.deliver(r.ordinary("bert", 500, sidenotesAgent, kservesLogger)) })
	r.holds()
	r.whileKilled(func() { r.erase("bert") })
	r.holds()
}

const year = 365 * 24 * time.Hour

// TestTableHasAWrongClock for one moment, while exchanges wait for their other half. It may also start in that moment, as on a
// machine that doesn't know the time yet.
func TestTableHasAWrongClock(t *testing.T) {
	for name, wrong := range map[string]time.Duration{"ahead": year, "behind": -year} {
		for when, atStart := range map[string]bool{"": false, " at the start": true} {
			t.Run(name+when, func(t *testing.T) {
				inRounds(t, func(t *testing.T, choose *rand.Rand) { newTableRig(t, choose).hasAWrongClock(wrong, atStart) })
			})
		}
	}
}

func (r *tableRig) hasAWrongClock(wrong time.Duration, atStart bool) {
	events := r.ordinary("clara", 100, sidenotesAgent, kservesLogger)
	r.deliver(events[:len(events)/2])
	r.wrong = wrong
	if atStart {
		r.kill()
		r.start()
	}
	r.look(1)
	r.deliver(r.ordinary("clara", 10, sidenotesAgent, kservesLogger))
	r.wrong = 0
	r.look(100) // A table looks each minute.
	r.deliver(events[len(events)/2:])
	r.holds()
}

// TestTableSeesFalseNumbers: somebody sends events with numbers that an agent gave, or will give. They make none of the agent's
// vanish, and /complete tells of them.
func TestTableSeesFalseNumbers(t *testing.T) {
	inRounds(t, func(t *testing.T, choose *rand.Rand) {
		r := newTableRig(t, choose)
		earlier := r.ordinary("emil", 50, sidenotesAgent)
		r.deliver(earlier)
		before, _ := r.get(http.MethodGet, "/complete")
		next, others := r.ordinary("emil", 50, sidenotesAgent), r.ordinary("emil", 100, sidenotesAgent)
		given := slices.Concat(earlier, next)
		for i, event := range others {
			event.attributes["agentsequence"] = given[i%len(given)].attributes["agentsequence"]
		}
		r.deliver(others)
		r.deliver(next)
		r.holds()
		if after, _ := r.get(http.MethodGet, "/complete"); before == after {
			t.Errorf("/complete still says %s", regexp.MustCompile(`(?s)<tbody>.*</tbody>`).FindString(after))
		}
	})
}

// hasABrokenFile that it can't read: it leaves it out, and names it. TestFilesOfOthers in pkg/table has more kinds of them.
func (r *tableRig) hasABrokenFile() {
	r.t.Helper()
	person := fmt.Sprint("frida-", r.number)
	r.deliver(r.ordinary(person, 50, sidenotesAgent, kservesLogger))
	name := "models.fraud." + uuid.Must(uuid.NewV7()).String() + ".parquet"
	day := filepath.Join(r.dir, time.Now().UTC().Format("day=2006-01-02"))
	if err := errors.Join(os.MkdirAll(day, 0o700), os.WriteFile(filepath.Join(day, name), []byte("no Parquet"), 0o600)); err != nil {
		r.t.Fatal(err)
	}
	r.unreadable = append(r.unreadable, name)
	r.holds()
	r.erase(person)
	r.holds()
}

// tableRow is what a reader needs of an exchange.
type tableRow struct {
	Time           time.Time `json:"time" parquet:"time,timestamp(microsecond)"`
	CorrelationID  string    `json:"correlation_id" parquet:"correlation_id,optional"`
	Request        string    `json:"request" parquet:"request,optional"`
	RequestBinary  []byte    `json:"request_binary" parquet:"request_binary,optional"`
	Response       string    `json:"response" parquet:"response,optional"`
	ResponseBinary []byte    `json:"response_binary" parquet:"response_binary,optional"`
}

// holds expects what the table promises: each ordinary exchange is found once and whole, and what was erased is nowhere.
func (r *tableRig) holds() {
	r.t.Helper()
	r.look(2)
	lines, trailer := r.get(http.MethodGet, "/exchanges.jsonl")
	var found []tableRow
	for line := range strings.Lines(lines) {
		var row tableRow
		if err := json.Unmarshal([]byte(line), &row); err != nil {
			r.t.Errorf("%.100s isn't JSON: %v", line, err)
		}
		found = append(found, row)
	}
	r.has("the answer", found)
	r.has("the files", r.inFiles())

	count, _ := r.get(http.MethodGet, "/count")
	if !strings.Contains(count, fmt.Sprintf(`"exchanges":%d`, len(found))) {
		r.t.Errorf("the answer has %d exchanges, and the count is %.300s", len(found), count)
	}
	list, _ := r.get(http.MethodGet, "/")
	for _, link := range regexp.MustCompile(`href="(/exchange/[^"]+)"`).FindAllStringSubmatch(list, -1) {
		r.get(http.MethodGet, html.UnescapeString(link[1]))
	}
	r.get(http.MethodGet, "/complete")
	if metrics, _ := r.get(http.MethodGet, "/metrics"); r.refused.Load() && strings.Contains(metrics, "\nsidenote_table_events_rejected_total 0\n") {
		r.t.Error("events were refused, and the metrics don't tell")
	}
	left := trailer.Get("Sidenote-Unreadable")
	r.names("the answer", left)
	r.names("the count", count)
	r.names("the page", list)
	if len(r.unreadable) == 0 && len(left) > len("[]") {
		r.t.Errorf("the table can't read what it stored: %.300s", left)
	}
}

// names expects that a text names each file that the table can't read.
func (r *tableRig) names(where, text string) {
	r.t.Helper()
	for _, name := range r.unreadable {
		if !strings.Contains(text, name) {
			r.t.Errorf("%s doesn't name a file that can't be read: %.300s", where, text)
		}
	}
}

// has expects each exchange in rows, with what was asked and answered.
func (r *tableRig) has(where string, rows []tableRow) {
	r.t.Helper()
	bodies, count := make(map[string][]string), make(map[string]int)
	for _, row := range rows {
		count[row.CorrelationID]++
		for _, body := range []string{row.Request + string(row.RequestBinary), row.Response + string(row.ResponseBinary)} {
			if body != "" {
				bodies[row.CorrelationID] = append(bodies[row.CorrelationID], body)
			}
		}
		if row.Time.After(time.Now().Add(time.Hour)) {
			r.t.Errorf("%s: an exchange is of %s: %.100q", where, row.Time, row.CorrelationID)
		}
	}
	wrong, example := 0, ""
	for id, x := range r.exchanges {
		most, want := 1, []string{string(x.body(request)), string(x.body(response))}
		if x.erased {
			most, want = 0, nil
		}
		slices.Sort(want)
		slices.Sort(bodies[id])
		if count[id] > most || !slices.Equal(bodies[id], want) {
			wrong++
			example = fmt.Sprintf("%s has %d rows with %d bodies, erased: %t", id, count[id], len(bodies[id]), x.erased)
		}
	}
	if wrong > 0 {
		r.t.Errorf("%s: %d of %d exchanges are wrong: %s", where, wrong, len(r.exchanges), example)
	}
}

// inFiles returns what others read in the table's files. None has anything of a person who was erased.
func (r *tableRig) inFiles() (rows []tableRow) {
	r.t.Helper()
	erased := make(map[string]bool)
	for _, x := range r.exchanges {
		if x.erased {
			erased[x.run] = true
		}
	}
	err := filepath.WalkDir(r.dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || slices.Contains(r.unreadable, entry.Name()) {
			return err
		}
		content, err := os.ReadFile(path)
		for person := range erased {
			if bytes.Contains(content, []byte(person+".")) {
				r.t.Errorf("%s still has something of %s", entry.Name(), person)
			}
		}
		if err != nil || filepath.Ext(path) != ".parquet" {
			return err
		}
		some, err := parquet.Read[tableRow](bytes.NewReader(content), int64(len(content)))
		rows = append(rows, some...)
		return err
	})
	if err != nil {
		r.t.Error(err)
	}
	return rows
}

// erase deletes what a person asked. Then a Broker sends the same events again, which changes nothing.
func (r *tableRig) erase(person string) {
	r.t.Helper()
	life := r.lives.Load()
	answer, _ := r.get(http.MethodDelete, "/exchanges?userid="+person)
	r.names("the answer to DELETE", answer)
	var again []message
	for _, x := range r.exchanges {
		if x.run == person && !x.erased {
			x.erased = true
			again = append(again, x.events...)
		}
	}
	if life == r.lives.Load() && !strings.Contains(answer, fmt.Sprintf(`"exchanges":%d,`, len(again)/2)) {
		r.t.Errorf("of %d exchanges this was erased: %.300s", len(again)/2, answer)
	}
	r.deliver(again)
}
