/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// readChain returns the chain of the current key of a directory.
func readChain(t testing.TB, dir string) (*seal.Chain, *seal.History) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, PublicKeyName))
	check(t, err)
	keys, err := seal.ParsePublicKeys(string(text))
	check(t, err)
	chain := seal.NewChain(objstore.NewDirectory(dir, fsync.None{}), keys[len(keys)-1])
	history, err := chain.Check(t.Context())
	check(t, err)
	return chain, history
}

// audit describes how the seals differ from the files. It is stricter than a verification: a row must be in exactly one
// flush, and then either in one file or in one removal.
func audit(t testing.TB, dir string) []string {
	t.Helper()
	chain, history := readChain(t, dir)
	var findings []string
	for _, problem := range history.Problems {
		findings = append(findings, problem.Name+": "+problem.Reason)
	}

	type account struct{ flushed, removed, stored int }
	accounts := make(map[seal.Entry]account)
	for _, found := range history.Seals {
		for i, group := range found.Groups {
			content, err := chain.Content(t.Context(), found, i)
			check(t, err)
			if group.Day < history.Checkpoint.Cutoff {
				continue
			}
			for _, entry := range content.Rows {
				a := accounts[entry]
				if found.Kind.IsRemoval() {
					a.removed++
				} else {
					a.flushed++
				}
				accounts[entry] = a
			}
		}
	}
	for _, x := range currentRows(t, dir) {
		entry, _ := new(seal.Hasher).Entry(x)
		a := accounts[entry]
		a.stored++
		accounts[entry] = a
	}

	start := len(findings)
	for _, a := range accounts {
		if a.flushed != 1 || a.removed+a.stored != 1 {
			findings = append(findings, fmt.Sprintf("a row is %+v", a))
		}
	}
	slices.Sort(findings[start:])
	return findings
}

func (s *script) printSeals(t *testing.T) {
	_, history := readChain(t, s.dir)
	for _, found := range history.Seals {
		line := fmt.Sprint(found.Sequence, " ", found.Time.Format("01-02T15:04"), " ", found.Kind)
		if found.Reason != "" {
			line += " reason=" + found.Reason
		}
		if len(found.Unfinished) > 0 {
			line += fmt.Sprint(" unfinished=", found.Unfinished)
		}
		if c := found.Checkpoint; c != nil {
			line += fmt.Sprint(" cutoff=", c.Cutoff, " expired=", c.Expired.Sequence)
		}
		for _, counts := range found.Completeness {
			if counts.Missing > 0 {
				line += fmt.Sprint(" missing[", counts.Day, "]=", counts.Missing)
			}
			if len(counts.Losses) > 0 {
				line += fmt.Sprint(" losses[", counts.Day, "]=", counts.Losses)
			}
		}
		s.println(line)
		for _, group := range found.Groups {
			s.println(" ", cmp.Or(group.Day, "any"), "rows:", group.Rows, "files:", group.Files)
		}
	}
	s.printLines("! ", audit(t, s.dir))
}

func (s *script) sealPath(t *testing.T, d *datadriven.TestData) string {
	var number uint64
	d.ScanArgs(t, "number", &number)
	chain, _ := readChain(t, s.dir)
	return filepath.Join(s.dir, chain.Name(number))
}

// tamper replaces a text in the responses of the flushed rows.
func tamper(t *testing.T, dir, text string) {
	bucket := objstore.NewDirectory(dir, fsync.None{})
	for name, rows := range readFiles(t, dir, "day=") {
		for _, x := range rows {
			x.Response = strings.ReplaceAll(x.Response, text, "forged")
		}
		check(t, bucket.Replace(t.Context(), objstoretest.MustFind(t, bucket, name), writeRows(rows)))
	}
}

func TestSigningKey(t *testing.T) {
	dir := t.TempDir()
	publicKey := func(options Options) string {
		options.Dir = dir
		db := openTable(t, options)
		check(t, db.Close())
		if _, history := readChain(t, dir); len(history.Problems) > 0 || len(history.Seals) == 0 {
			t.Fatalf("got %+v, want an unbroken chain", history)
		}
		return db.PublicKey().String()
	}
	content, err := seal.GenerateKey()
	check(t, err)
	keyFile := filepath.Join(t.TempDir(), "key.pem")
	check(t, os.WriteFile(keyFile, content, 0o600))

	configured := publicKey(Options{SigningKeyFile: keyFile})
	if _, err := os.Stat(filepath.Join(dir, privateKeyName)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, want no key in the directory", err)
	}
	if own := publicKey(Options{}); own == configured || own != publicKey(Options{}) {
		t.Error("the table has no key of its own, or does not keep it")
	}
	// Whoever can write to the directory can list a key there, and must not undo the protection of a key kept elsewhere.
	for keyFile, want := range map[string]int{"": 1, keyFile: 0} {
		db := openTable(t, Options{Dir: dir, SigningKeyFile: keyFile})
		if got := db.PreviousKeys(); len(got) != want {
			t.Errorf("with the key file %q: got the previous keys %v, want %d", keyFile, got, want)
		}
		check(t, db.Close())
	}

	if _, err := Open(Options{Dir: dir, SigningKeyFile: keyFile + ".absent"}); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v for an absent key", err)
	}
	check(t, os.WriteFile(filepath.Join(dir, privateKeyName), nil, 0o600))
	if _, err := Open(Options{Dir: dir}); !errors.Is(err, table.ErrInvalid) {
		t.Errorf("got %v for a damaged key", err)
	}
}

func TestServerErasesWhatAnotherHasSealed(t *testing.T) {
	dir := t.TempDir()
	first := openTable(t, Options{Dir: dir, Now: atNoon})
	check(t, userExchange(1).appendTo(t.Context(), first))
	check(t, first.Close())
	chain, history := readChain(t, dir)
	flushed, err := chain.Content(t.Context(), history.Seals[0], 0)
	check(t, err)

	check(t, os.Remove(filepath.Join(dir, objstore.OwnerName)))
	bucket := objstore.NewDirectory(dir, fsync.None{})
	second := openTable(t, Options{Bucket: bucket, Now: atNoon})
	_, err = second.Erase(t.Context(), table.EraseRequest{Filter: oddUser})
	check(t, err)

	chain = seal.NewChain(bucket, second.PublicKey())
	history, err = chain.Check(t.Context())
	check(t, err)
	if len(history.Seals) == 0 || history.Seals[0].Kind != seal.KindErasure {
		t.Fatalf("got %+v, want one erasure", history)
	}
	erased, err := chain.Content(t.Context(), history.Seals[0], 0)
	if err != nil || !slices.Equal(erased.Rows, flushed.Rows) {
		t.Errorf("got %x, %v, want %x", erased, err, flushed)
	}
}

func TestRetentionWorksWithoutRoomForItsSeal(t *testing.T) {
	dir := t.TempDir()
	bucket := faultyDirectory(dir)
	syncer := &switchableSyncer{}
	db, err := Open(Options{Dir: dir, Bucket: bucket, Syncer: syncer, Now: atNoon, RetentionDays: 1})
	check(t, err)
	defer db.Close()
	flushEach(t, db, 1)

	syncer.err = syscall.ENOSPC
	bucket.Before(func(op objstoretest.Op, _ string) error {
		switch op {
		case objstoretest.OpDelete:
			syncer.err = nil
		case objstoretest.OpCreate:
			return syncer.err
		}
		return nil
	})
	check(t, db.cleanUp(t.Context(), noon.AddDate(0, 0, 2)))
	if rows, findings := flushedRows(t, dir), audit(t, dir); len(rows)+len(findings) > 0 {
		t.Errorf("got %d rows and %q", len(rows), findings)
	}
}

// Whoever can write to the bucket could otherwise have the server sign the removal of any row.
func TestRetentionDoesNotSealRowsThatWereMovedToAnExpiredDay(t *testing.T) {
	dir := t.TempDir()
	db := openTable(t, Options{Dir: dir, Now: atNoon, RetentionDays: 30})
	flushEach(t, db, 1)
	check(t, os.Rename(filepath.Join(dir, "day=2026-12-21"), filepath.Join(dir, "day=2026-01-01")))

	check(t, db.cleanUp(t.Context(), noon.Truncate(24*time.Hour)))
	want := []string{"a row is {flushed:1 removed:0 stored:0}"}
	if got := audit(t, dir); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
