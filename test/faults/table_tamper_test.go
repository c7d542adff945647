//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// TestVerifyFindsTampering tampers with a table at random, between erasures, compactions and crashes. After each step,
// `sidenote verify` must count exactly the rows that were tampered with, even if they have been erased since.
func TestVerifyFindsTampering(t *testing.T) {
	const (
		honestSteps = 5
		allSteps    = 12
	)
	runParallel(t, func(t *testing.T, rng *rand.Rand) {
		a := newAttacker(newTableHarness(t, rng))
		userOf := func(step int) string { return fmt.Sprint("user-", step) }

		for step := 0; step < allSteps && !t.Failed(); step++ {
			// Each user has rows in the files of three steps, and is erased in the last of them.
			for _, user := range []string{userOf(step), userOf(step + 1), userOf(step + 2)} {
				a.deliver(a.validEvents(user, 4, sidenoteFormat, kserveFormat))
			}
			a.crashDuring("/stall/flush")
			a.crashDuring("/stall/erase?" + url.Values{"userid": {userOf(step)}}.Encode())
			a.noteErasedRows()

			pickOne(rng, a.reorderRows, a.reorderRows, a.compact)()
			if step >= honestSteps {
				for range 1 + rng.IntN(2) {
					pickOne(rng, a.alterRow, a.dropRow, a.addRow, a.duplicateRow, a.restoreRow)()
				}
			}
			result := a.checkRowCounts()
			pickOne(rng, a.alterSeal, a.alterSeal, a.swapSeals, a.dropSeal, a.truncateChain)(result)
		}
	})
}

// attacker has write access to the files of a table, and keeps track of what a verification has to find.
type attacker struct {
	*tableHarness
	bucket objstore.Bucket

	// untouched has the honest rows that were in the files when they were last read, by salt.
	untouched map[string]*table.Exchange
	// erased has honest rows that an erasure has removed.
	erased table.Rows
	// isTouched has the salts of all rows that the attacker has changed or made.
	isTouched map[string]bool
	// want has the rows that were altered, dropped and added, of which numRestored had been erased.
	want        table.RowCounts
	numRestored int
	// tamperedFile is the last file that was tampered with in this step.
	tamperedFile string
	// written has what the attacker last wrote under each name.
	written map[string][]byte
}

func newAttacker(h *tableHarness) *attacker {
	return &attacker{
		tableHarness: h,
		bucket:       objstore.NewDirectory(h.dir, fsync.None{}),
		isTouched:    make(map[string]bool),
		written:      make(map[string][]byte),
	}
}

func (a *attacker) must(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

// crashDuring kills the server at a random fsync of an operation, unless that ends before. The server then has its
// first minute, in which it completes what was sealed.
func (a *attacker) crashDuring(path string) {
	const maxSyncs = 16

	header := http.Header{stallHeader: {strconv.Itoa(1 + a.rng.IntN(maxSyncs))}}
	resp, ok := a.do(http.MethodPost, path, header, nil)
	if !ok || resp.statusCode != http.StatusOK && resp.statusCode != http.StatusAccepted {
		a.t.Fatalf("%s: got status %d, want 200 or 202: %.300s", path, resp.statusCode, resp.body)
	}
	if resp.statusCode == http.StatusAccepted {
		a.killAndRestart()
	}
	a.flush(1)
}

func (a *attacker) list(prefix string) []objstore.Object {
	objects, err := a.bucket.List(a.t.Context(), prefix)
	a.must(err)
	return objects
}

func (a *attacker) read(object objstore.Object) table.Rows {
	opened, err := block.Open(a.t.Context(), a.bucket, object)
	a.must(err)
	defer opened.Close()
	rows, err := opened.Read(a.t.Context(), table.AllRows(opened), table.AllColumns)
	a.must(err)
	return rows
}

// write stores rows in a random order.
func (a *attacker) write(name string, rows table.Rows) {
	shuffle(a.rng, rows)
	var content bytes.Buffer
	writer := block.NewWriter(&content)
	for _, x := range rows {
		a.must(writer.Append(x))
	}
	a.must(writer.Close())
	a.written[name] = content.Bytes()

	path := filepath.Join(a.dir, name)
	a.must(os.MkdirAll(filepath.Dir(path), 0o700))
	a.must(os.WriteFile(path+".new", content.Bytes(), 0o600))
	a.must(os.Rename(path+".new", path))
}

func (a *attacker) noteErasedRows() {
	present := make(map[string]*table.Exchange)
	for _, object := range a.list(block.DayPrefix) {
		for _, x := range a.read(object) {
			if !a.isTouched[x.Salt] {
				present[x.Salt] = x
			}
		}
	}
	for salt, x := range a.untouched {
		if present[salt] == nil && !a.isTouched[salt] {
			a.erased = append(a.erased, x)
		}
	}
	slices.SortFunc(a.erased, func(x, y *table.Exchange) int { return strings.Compare(x.CorrelationID, y.CorrelationID) })
	a.untouched = present
	a.tamperedFile = ""
}

func (a *attacker) reorderRows() {
	object := pickOne(a.rng, a.list(block.DayPrefix)...)
	a.write(object.Name, a.read(object))
}

// compact merges all files, as another engine does.
func (a *attacker) compact() {
	var rows table.Rows
	for _, object := range a.list(block.DayPrefix) {
		rows = append(rows, a.read(object)...)
		a.must(a.bucket.Delete(a.t.Context(), object))
	}
	a.write(block.NewCompactedName("models", time.Time{}, fmt.Sprint(a.rng.Uint64())).String(), rows)
}

// replaceRow puts what replace returns in the place of a random row that is still untouched.
func (a *attacker) replaceRow(replace func(x *table.Exchange) table.Rows) {
	objects := a.list(block.DayPrefix)
	shuffle(a.rng, objects)
	for _, object := range objects {
		rows := a.read(object)
		shuffle(a.rng, rows)
		if i := slices.IndexFunc(rows, func(x *table.Exchange) bool { return !a.isTouched[x.Salt] }); i >= 0 {
			a.isTouched[rows[i].Salt] = true
			a.write(object.Name, slices.Replace(rows, i, i+1, replace(rows[i])...))
			a.tamperedFile = object.Name
			return
		}
	}
	a.t.Fatal("there is no row left to tamper with")
}

// alterRow changes a random column. Another salt would make it another row, and the others are in the file's name.
func (a *attacker) alterRow() {
	columns := slices.DeleteFunc(slices.Clone(table.Columns), func(column *table.Column) bool {
		return column == table.SaltColumn || column == table.TimeColumn || column == table.NamespaceColumn
	})
	column := pickOne(a.rng, columns...)
	a.replaceRow(func(x *table.Exchange) table.Rows {
		var value table.Value
		column.Values(x, func(current table.Value) { value = current })
		column.Set(x, table.Value{Key: value.Key, Text: value.Text + "!", Int: value.Int ^ 1})
		return table.Rows{x}
	})
	a.want.Altered++
}

func (a *attacker) dropRow() {
	a.replaceRow(func(*table.Exchange) table.Rows { return nil })
	a.want.Missing++
	// A missing row is reported for its day.
	a.tamperedFile = ""
}

func (a *attacker) addRow() {
	a.replaceRow(func(x *table.Exchange) table.Rows {
		added := *x
		added.Salt = pickOne(a.rng, "", seal.NewSalt())
		if added.Salt == "" {
			// A seal can only count such a row. If its erasure were interrupted, it would be reported twice.
			added.UserID = "never-erased"
			added.Metadata = nil
		}
		a.isTouched[added.Salt] = true
		return table.Rows{x, &added}
	})
	a.want.Added++
}

func (a *attacker) duplicateRow() {
	a.replaceRow(func(x *table.Exchange) table.Rows { return table.Rows{x, x} })
	a.want.Added++
}

func (a *attacker) restoreRow() {
	// Every erasure so far may have crashed before its seal.
	if len(a.erased) == 0 {
		a.addRow()
		return
	}
	i := a.rng.IntN(len(a.erased))
	x := a.erased[i]
	a.erased = slices.Delete(a.erased, i, i+1)
	a.isTouched[x.Salt] = true

	a.tamperedFile = fmt.Sprintf("day=%s/copy-%s.parquet", seal.NewDay(x.Time.Time()), x.Salt)
	a.write(a.tamperedFile, table.Rows{x})
	a.want.Added++
	a.numRestored++
}

// runVerify runs the command, and checks that its exit status agrees with its output.
func (a *attacker) runVerify(flags ...string) *table.Verification {
	a.t.Helper()
	key := filepath.Join(a.dir, db.PublicKeyName)
	cmd := exec.Command(cliBinary, "verify", "--from", a.dir, "--key", key, "--wait=0", "--output=json")
	cmd.Args = append(cmd.Args, flags...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	output, _ := cmd.Output()

	var result table.Verification
	err := json.Unmarshal(output, &result)
	wantStatus := 0
	if len(result.Discrepancies) > 0 {
		wantStatus = 1
	} else if len(result.Rewritten) > 0 {
		wantStatus = 2
	}
	if status := cmd.ProcessState.ExitCode(); err != nil || status != wantStatus {
		a.t.Fatalf("verify: got exit status %d, output %s, and errors %s", status, output, &stderr)
	}
	return &result
}

func namesFile(result *table.Verification, name string) bool {
	return slices.ContainsFunc(result.Discrepancies, func(d table.Discrepancy) bool { return d.File == name })
}

func (a *attacker) checkRowCounts() *table.Verification {
	a.t.Helper()
	got := a.runVerify()
	want := a.want
	want.Intact = got.Intact
	want.Erased = len(a.exchanges) - got.Intact - want.Altered - want.Missing - a.numRestored
	isHonest := a.want == table.RowCounts{}
	if got.RowCounts != want || isHonest && (got.Intact != len(a.untouched) || len(got.Discrepancies) > 0) {
		a.t.Errorf("got %s, want %s: %q", got.RowCounts, want, got.Discrepancies)
	}
	if a.tamperedFile != "" && !namesFile(got, a.tamperedFile) {
		a.t.Errorf("got %q, want a discrepancy in %s", got.Discrepancies, a.tamperedFile)
	}

	// The attacker's files have no search index, so none is by chance a file of the server.
	var wantRewritten []string
	for _, object := range a.list(block.DayPrefix) {
		if bytes.Equal(a.readBytes(object), a.written[object.Name]) {
			wantRewritten = append(wantRewritten, object.Name)
		}
	}
	if !slices.Equal(got.Rewritten, wantRewritten) {
		a.t.Errorf("got the rewritten files %q, want %q", got.Rewritten, wantRewritten)
	}
	return got
}

// withSeals replaces the content of seals, or deletes those whose content is nil, for one verification.
func (a *attacker) withSeals(contents map[string][]byte, flags ...string) *table.Verification {
	for name, content := range contents {
		path := filepath.Join(a.dir, name)
		a.must(os.Rename(path, path+".saved"))
		defer func() { a.must(os.Rename(path+".saved", path)) }()
		if content != nil {
			a.must(os.WriteFile(path, content, 0o600))
		}
	}
	return a.runVerify(flags...)
}

// checkSeals expects a new discrepancy for each of the seals.
func (a *attacker) checkSeals(before *table.Verification, contents map[string][]byte) {
	a.t.Helper()
	got := a.withSeals(contents)
	got.Discrepancies = slices.DeleteFunc(got.Discrepancies, func(d table.Discrepancy) bool {
		return slices.Contains(before.Discrepancies, d)
	})
	for name := range contents {
		if !namesFile(got, name) {
			a.t.Errorf("got %q, want a discrepancy in %s", got.Discrepancies, name)
		}
	}
}

func (a *attacker) readBytes(object objstore.Object) []byte {
	content, err := os.ReadFile(filepath.Join(a.dir, object.Name))
	a.must(err)
	return content
}

// alterSeal changes a digit in the header, the signature or the entries, so that the seal stays well-formed.
func (a *attacker) alterSeal(before *table.Verification) {
	object := pickOne(a.rng, a.list(seal.Prefix)...)
	content := a.readBytes(object)
	for {
		i := a.rng.IntN(len(content) - 1)
		// Base64 ignores the last bits before its padding.
		if '0' <= content[i] && content[i] <= '9' && content[i+1] != '=' {
			content[i] ^= 1
			break
		}
	}
	a.checkSeals(before, map[string][]byte{object.Name: content})
}

func (a *attacker) swapSeals(before *table.Verification) {
	if seals := a.list(seal.Prefix); len(seals) > 1 {
		shuffle(a.rng, seals)
		a.checkSeals(before, map[string][]byte{seals[0].Name: a.readBytes(seals[1]), seals[1].Name: a.readBytes(seals[0])})
	}
}

func (a *attacker) dropSeal(before *table.Verification) {
	if seals := a.list(seal.Prefix); len(seals) > 1 {
		a.checkSeals(before, map[string][]byte{pickOne(a.rng, seals[:len(seals)-1]...).Name: nil})
	}
}

func (a *attacker) truncateChain(before *table.Verification) {
	seals := a.list(seal.Prefix)
	got := a.withSeals(map[string][]byte{seals[len(seals)-1].Name: nil}, "--expect-seal", before.Chains[0].LastSeal)
	if !namesFile(got, seal.Prefix) {
		a.t.Errorf("got %q, want the expected seal to be missed", got.Discrepancies)
	}
}
