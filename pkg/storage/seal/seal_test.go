/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package seal_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/mod/sumdb/tlog"

	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newKey(t *testing.T) *seal.PrivateKey {
	t.Helper()
	content, err := seal.GenerateKey()
	check(t, err)
	key, err := seal.ParsePrivateKey(content)
	check(t, err)
	return key
}

// fixture is a chain in a directory.
type fixture struct {
	*testing.T
	dir   string
	key   *seal.PrivateKey
	chain *seal.Chain
	// links has the seals that were appended, by their sequence numbers.
	links []seal.Link
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{T: t, dir: t.TempDir(), key: newKey(t), links: []seal.Link{{}}}
	public, err := seal.ParsePublicKey(f.key.Public().String() + "\n")
	check(t, err)
	f.chain = seal.NewChain(objstore.NewDirectory(f.dir, fsync.None{}), public)
	check(t, os.MkdirAll(filepath.Dir(f.path(1)), 0o700))
	return f
}

func (f *fixture) path(sequence uint64) string {
	return filepath.Join(f.dir, f.chain.Name(sequence))
}

func (f *fixture) write(key *seal.PrivateKey, sequence uint64, draft *seal.Draft) seal.Link {
	draft.Sequence = sequence
	draft.Previous = f.links[sequence-1].Hash
	content, hash, err := draft.Sign(key)
	check(f.T, err)
	check(f.T, os.WriteFile(f.path(sequence), content, 0o600))
	return seal.Link{Sequence: sequence, Hash: hash}
}

func (f *fixture) append(draft *seal.Draft) {
	f.links = append(f.links, f.write(f.key, uint64(len(f.links)), draft))
}

func (f *fixture) remove(sequences ...uint64) {
	for _, sequence := range sequences {
		check(f.T, os.Remove(f.path(sequence)))
	}
}

func (f *fixture) expire(sequence uint64) {
	checkpoint := &seal.Checkpoint{Cutoff: "2026-12-21", Expired: f.links[sequence]}
	f.append(&seal.Draft{Header: seal.Header{Kind: seal.KindCheckpoint, Checkpoint: checkpoint}})
}

func newEntries(count int) []seal.Entry {
	var hasher seal.Hasher
	entries := make([]seal.Entry, count)
	for i := range entries {
		entries[i], _ = hasher.Entry(&table.Exchange{Salt: seal.NewSalt()})
	}
	return entries
}

// Stored seals depend on these bytes, which docs/reference/table-format.md specifies.
func TestRowHashHasTheDocumentedEncoding(t *testing.T) {
	x := &table.Exchange{Time: 2, Salt: "ab", Failed: new(false), Metadata: map[string]string{"b": "", "a": "x"}}
	want := sha256.Sum256([]byte("\x00sidenote row v1\n" +
		"\x00\x00\x00\x06failedi\x00\x00\x00\x00\x00\x00\x00\x00" +
		"\x00\x00\x00\x08metadatam\x00\x00\x00\x01a\x00\x00\x00\x01x" +
		"\x00\x00\x00\x08metadatam\x00\x00\x00\x01b\x00\x00\x00\x00" +
		"\x00\x00\x00\x04salts\x00\x00\x00\x02ab" +
		"\x00\x00\x00\x04timei\x00\x00\x00\x00\x00\x00\x00\x02"))
	wantID := sha256.Sum256([]byte("\x00sidenote row id v1\nab"))

	got, _ := new(seal.Hasher).Entry(x)
	if got.Hash != want || got.ID != seal.RowID(wantID[:8]) {
		t.Errorf("got %x, want ID %x and hash %x", got, wantID[:8], want)
	}
	if _, hasEntry := new(seal.Hasher).Entry(&table.Exchange{Input: "guessable"}); hasEntry {
		t.Error("a row without a salt has an entry")
	}
}

func TestRowHashCoversEveryColumn(t *testing.T) {
	var hasher seal.Hasher
	original, _ := hasher.Entry(&table.Exchange{Salt: "salt"})
	owners := map[seal.Hash]string{original.Hash: "no column"}
	for _, column := range table.Columns {
		x := &table.Exchange{Salt: "salt"}
		column.Set(x, table.Value{Int: 1, Key: "k", Text: "v"})
		entry, _ := hasher.Entry(x)
		if owner, isTaken := owners[entry.Hash]; isTaken {
			t.Errorf("setting %s gives the same hash as setting %s", column.Name, owner)
		}
		owners[entry.Hash] = column.Name
		if hasSameID := entry.ID == original.ID; hasSameID == (column == table.SaltColumn) {
			t.Errorf("setting %s: same ID is %t", column.Name, hasSameID)
		}
	}
}

// Stored seals depend on these bytes too.
func TestContentHasTheDocumentedEncoding(t *testing.T) {
	f := newFixture(t)
	rows := newEntries(3)
	file := sha256.Sum256([]byte("file"))
	draft := &seal.Draft{Header: seal.Header{Reason: "two\n\nlines\x00"}}
	draft.AddFile("2026-12-22", file)
	draft.AddRow("2026-12-22", rows[1])
	draft.AddRow("2026-12-21", rows[0])
	draft.AddRow("2026-12-22", rows[2])
	f.append(draft)

	first := slices.Concat(rows[0].ID[:], rows[0].Hash[:])
	second := slices.Concat(rows[1].ID[:], rows[1].Hash[:], rows[2].ID[:], rows[2].Hash[:], file[:])
	stored, err := os.ReadFile(f.path(1))
	check(t, err)
	if want := slices.Concat([]byte("\n"), first, second); !bytes.HasSuffix(stored, want) {
		t.Errorf("got %q, want it to end in %q", stored, want)
	}

	s, err := f.chain.Read(t.Context(), 1)
	check(t, err)
	wantGroups := []seal.Group{
		{Day: "2026-12-21", Rows: 1, Hash: tlog.RecordHash(first)},
		{Day: "2026-12-22", Rows: 2, Files: 1, Hash: tlog.RecordHash(second)},
	}
	if !slices.Equal(s.Groups, wantGroups) || s.Reason != draft.Reason {
		t.Fatalf("got %+v, want the groups %+v", s, wantGroups)
	}
	content, err := f.chain.Content(t.Context(), s, 1)
	check(t, err)
	if !slices.Equal(content.Rows, rows[1:]) || !slices.Equal(content.Files, []seal.Hash{file}) {
		t.Errorf("got %x", content)
	}
}

func TestChangedBytesAreDetected(t *testing.T) {
	f := newFixture(t)
	draft := &seal.Draft{}
	draft.AddRow("2026-12-21", newEntries(1)[0])
	draft.AddFile("2026-12-21", seal.Hash{1})
	f.append(draft)
	original, err := os.ReadFile(f.path(1))
	check(t, err)

	variants := [][]byte{nil, original[:len(original)-1], append(bytes.Clone(original), '\n')}
	for i := 0; i < len(original); i += 3 {
		variant := bytes.Clone(original)
		variant[i] ^= 0x80
		variants = append(variants, variant)
	}
	for _, variant := range variants {
		check(t, os.WriteFile(f.path(1), variant, 0o600))
		s, err := f.chain.Read(t.Context(), 1)
		if err == nil {
			_, err = f.chain.Content(t.Context(), s, 0)
		}
		if !errors.Is(err, seal.ErrAltered) {
			t.Fatalf("got %v for %q", err, variant)
		}
	}
}

func TestCheck(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*fixture)
		want   []uint64
	}{
		"unchanged":     {func(*fixture) {}, nil},
		"truncated":     {func(f *fixture) { f.remove(4, 5) }, nil},
		"first dropped": {func(f *fixture) { f.remove(1) }, []uint64{1}},
		"run dropped":   {func(f *fixture) { f.remove(2, 3) }, []uint64{2}},
		"other key":     {func(f *fixture) { f.write(newKey(f.T), 3, &seal.Draft{}) }, []uint64{3}},
		"fork": {func(f *fixture) {
			f.write(f.key, 3, &seal.Draft{Header: seal.Header{Reason: "other"}})
		}, []uint64{4}},
		"moved":                {func(f *fixture) { check(f.T, os.Rename(f.path(2), f.path(3))) }, []uint64{2, 3}},
		"expired":              {func(f *fixture) { f.expire(2); f.remove(1, 2) }, nil},
		"expired, but locked":  {func(f *fixture) { f.expire(3); f.remove(2) }, nil},
		"dropped after expiry": {func(f *fixture) { f.expire(2); f.remove(1, 2, 3) }, []uint64{3}},
		"checkpoint dropped":   {func(f *fixture) { f.expire(2); f.remove(1, 2, 6) }, []uint64{1}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			for range 5 {
				f.append(&seal.Draft{})
			}
			test.change(f)
			history, err := f.chain.Check(t.Context())
			check(t, err)
			isAt := func(problem seal.Problem, sequence uint64) bool { return problem.Name == f.chain.Name(sequence) }
			if !slices.EqualFunc(history.Problems, test.want, isAt) {
				t.Errorf("got %v, want problems at %v", history.Problems, test.want)
			}
		})
	}
}

func TestKeysAreNotConfused(t *testing.T) {
	private, err := seal.GenerateKey()
	check(t, err)
	if _, err := seal.ParsePublicKey(string(private)); !errors.Is(err, table.ErrInvalid) {
		t.Errorf("got %v for a private key", err)
	}
	if _, err := seal.ParsePrivateKey([]byte(newKey(t).Public().String())); !errors.Is(err, table.ErrInvalid) {
		t.Errorf("got %v for a public key", err)
	}
}
