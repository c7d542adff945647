//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"html"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// exchangeLinkPattern matches a link from the web UI's list to the page of one exchange.
var exchangeLinkPattern = regexp.MustCompile(`href="(/exchange/[^"]+)"`)

// tableRow holds the columns of the inference table that the tests check. A body is in either the string column or the
// binary column.
type tableRow struct {
	Time           time.Time `json:"time" parquet:"time,timestamp(microsecond)"`
	CorrelationID  string    `json:"correlation_id" parquet:"correlation_id,optional"`
	Request        string    `json:"request" parquet:"request,optional"`
	RequestBinary  []byte    `json:"request_binary" parquet:"request_binary,optional"`
	Response       string    `json:"response" parquet:"response,optional"`
	ResponseBinary []byte    `json:"response_binary" parquet:"response_binary,optional"`
}

// bodies returns the row's non-empty bodies.
func (r tableRow) bodies() []string {
	bodies := []string{r.Request + string(r.RequestBinary), r.Response + string(r.ResponseBinary)}
	return slices.DeleteFunc(bodies, func(body string) bool { return body == "" })
}

// verify checks the guarantees of the inference table, through the HTTP API, the web UI and the files on disk:
// every valid exchange is stored exactly once with both bodies, and nothing remains of an erased exchange.
func (h *tableHarness) verify() {
	h.t.Helper()
	h.flush(2)
	// Other readers see the inputs of an interrupted merge until the next round.
	h.post("/compact")

	rowCount := h.verifyQueries()
	h.verifyExport()
	h.checkRows("Parquet files", h.scanFiles())
	h.verifyWebUI(rowCount)
	h.verifyMetrics()
}

// checkIsMerged checks that the day of new exchanges has a single file, which is the result of a merge.
func (h *tableHarness) checkIsMerged() {
	h.t.Helper()
	if !currentDay().Equal(h.startDay) {
		return
	}
	pattern := h.startDay.AddDate(0, 0, -h.ageDays).Format("month=2006-01/*.02T*")
	names, err := fs.Glob(os.DirFS(filepath.Join(h.dir, "requests")), pattern)
	if err != nil || len(names) != 1 {
		h.t.Fatalf("got the files %q, want one (error: %v)", names, err)
	}
	if name, err := block.ParseName(names[0]); err != nil || name.Kind() != block.KindMerged {
		h.t.Errorf("got %s, want a merged file (error: %v)", names[0], err)
	}
}

// verifyQueries checks the rows and their count through the API, and returns the count. It needs no flush.
func (h *tableHarness) verifyQueries() int {
	h.t.Helper()
	rows := h.selectRows()
	h.checkRows("Select", rows)

	var count table.Total
	h.callAPI("Count", func(ctx context.Context) (err error) {
		count, err = table.Count(ctx, h.api, table.Filter{})
		return err
	})
	if count.Exchanges != len(rows) {
		h.t.Errorf("Count: got %d exchanges, want %d", count.Exchanges, len(rows))
	}
	h.checkUnreadable("Count", count.Unreadable)
	return len(rows)
}

// selectRows returns all rows, and checks which files the query reports as unreadable.
func (h *tableHarness) selectRows() []tableRow {
	h.t.Helper()
	var rows []tableRow
	var unreadable []*table.UnreadableError
	h.callAPI("Select", func(ctx context.Context) error {
		rows, unreadable = nil, nil
		for x, err := range h.api.Select(ctx, table.Query{}) {
			if file, isUnreadable := table.AsUnreadable(err); isUnreadable {
				unreadable = append(unreadable, file)
				continue
			}
			if err != nil {
				return err
			}
			rows = append(rows, tableRow{
				Time:           x.Time.Time(),
				CorrelationID:  x.CorrelationID,
				Request:        x.Request,
				RequestBinary:  x.RequestBinary,
				Response:       x.Response,
				ResponseBinary: x.ResponseBinary,
			})
		}
		return nil
	})
	h.checkUnreadable("Select", unreadable)
	return rows
}

// verifyExport checks the rows as JSON Lines, which api.Client does not use.
func (h *tableHarness) verifyExport() {
	h.t.Helper()
	const path = api.Prefix + "/exchanges"

	var rows []tableRow
	var unreadable []*table.UnreadableError
	isComplete := false
	for line := range strings.Lines(h.get(path).body) {
		var record struct {
			Exchange   *tableRow              `json:"exchange"`
			Unreadable *table.UnreadableError `json:"unreadable"`
			End        bool                   `json:"end"`
		}
		if err := json.Unmarshal([]byte(line), &record); err != nil {
			h.t.Errorf("%s: failed to decode line %.100s: %v", path, line, err)
		}
		if record.Exchange != nil {
			rows = append(rows, *record.Exchange)
		}
		if record.Unreadable != nil {
			unreadable = append(unreadable, record.Unreadable)
		}
		isComplete = record.End
	}
	if !isComplete {
		h.t.Errorf("%s: the last line does not mark the end", path)
	}
	h.checkRows(path, rows)
	h.checkUnreadable(path, unreadable)
}

// verifyWebUI checks that the list of exchanges, the exchanges that it links to, and the completeness page all load.
func (h *tableHarness) verifyWebUI(rowCount int) {
	h.t.Helper()
	listPage := h.get("/?since=all").body
	// After midnight, the first page may be full before the query reaches a corrupt file.
	if currentDay().Equal(h.startDay) {
		h.checkReportsCorruptFiles("web UI", listPage)
	}

	links := exchangeLinkPattern.FindAllStringSubmatch(listPage, -1)
	if rowCount > 0 && len(links) == 0 {
		h.t.Errorf("web UI: got no link to any of %d exchanges", rowCount)
	}
	for _, match := range links {
		h.get(html.UnescapeString(match[1]))
	}
	h.get("/models/losses")
}

func (h *tableHarness) verifyMetrics() {
	h.t.Helper()
	const metric = "sidenote_table_events_rejected_total"
	metrics := h.get("/metrics").body
	if h.sawServerError.Load() && strings.Contains(metrics, "\n"+metric+" 0\n") {
		h.t.Errorf("%s: got 0 after a 5xx response, want more", metric)
	}
}

// checkUnreadable checks that a result names all corrupt files, and that it names none if there are none.
func (h *tableHarness) checkUnreadable(resultName string, unreadable []*table.UnreadableError) {
	h.t.Helper()
	report := fmt.Sprint(unreadable)
	h.checkReportsCorruptFiles(resultName, report)
	if len(h.corruptFiles) == 0 && len(unreadable) > 0 {
		h.t.Errorf("%s: got unreadable files %.300s, want none", resultName, report)
	}
}

// checkReportsCorruptFiles checks that output mentions every corrupt file.
func (h *tableHarness) checkReportsCorruptFiles(outputName, output string) {
	h.t.Helper()
	for _, name := range h.corruptFiles {
		checkContains(h.t, outputName, output, name)
	}
}

// checkRows compares rows with the expected exchanges. Rows from malicious events are allowed, but no row may be dated
// in the future.
func (h *tableHarness) checkRows(sourceName string, rows []tableRow) {
	h.t.Helper()
	rowCounts := make(map[string]int)
	bodies := make(map[string][]string)
	for _, row := range rows {
		rowCounts[row.CorrelationID]++
		bodies[row.CorrelationID] = append(bodies[row.CorrelationID], row.bodies()...)
		if row.Time.After(time.Now().Add(time.Hour)) {
			h.t.Errorf("%s: exchange %.100q is dated in the future: %s", sourceName, row.CorrelationID, row.Time)
		}
	}

	var mismatches []string
	for id, exchange := range h.exchanges {
		var wantRows int
		var wantBodies []string
		if !exchange.erased {
			wantRows = 1
			wantBodies = exchange.bodies()
		}

		slices.Sort(wantBodies)
		slices.Sort(bodies[id])
		if rowCounts[id] != wantRows || !slices.Equal(bodies[id], wantBodies) {
			mismatches = append(mismatches, fmt.Sprintf("%s: got %d rows with %d bodies, want %d with %d intact bodies",
				id, rowCounts[id], len(bodies[id]), wantRows, len(wantBodies)))
		}
	}
	if len(mismatches) > 0 {
		h.t.Errorf("%s: %d of %d exchanges do not match, such as %s",
			sourceName, len(mismatches), len(h.exchanges), mismatches[0])
	}
}

// scanFiles returns the rows of all Parquet files, as an external reader would see them. It also checks that no file in
// the table's directory, of any type, still contains data of an erased user.
func (h *tableHarness) scanFiles() []tableRow {
	h.t.Helper()
	erasedUsers := make(map[string]bool)
	for _, exchange := range h.exchanges {
		if exchange.erased {
			erasedUsers[exchange.userID()] = true
		}
	}

	var rows []tableRow
	err := filepath.WalkDir(h.dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() || slices.Contains(h.corruptFiles, entry.Name()) {
			return nil
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}

		for userID := range erasedUsers {
			// Exchange IDs, and the bodies that contain them, start with the user ID and a dot.
			if bytes.Contains(content, []byte(userID+".")) {
				h.t.Errorf("%s still contains data of the erased user %s", entry.Name(), userID)
			}
		}

		if filepath.Ext(path) != ".parquet" {
			return nil
		}
		fileRows, err := parquet.Read[tableRow](bytes.NewReader(content), int64(len(content)))
		rows = append(rows, fileRows...)
		return err
	})
	if err != nil {
		h.t.Error("failed to read the table's files:", err)
	}
	return rows
}
