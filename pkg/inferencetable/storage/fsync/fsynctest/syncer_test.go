//go:build !windows

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package fsynctest_test

import (
	"errors"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync/fsynctest"
)

func TestCrash(t *testing.T) {
	large := strings.Repeat("x", 100<<10)
	tests := []struct {
		name, script, want string
	}{
		{"existing files are durable", "", "a=old"},
		{"unsynced append", "append a new", "a=old"},
		{"synced append", "append a new; sync a; append a more", "a=oldnew"},
		{"synced truncation", "write a x; sync a", "a=x"},
		{"append to a large file", "write a " + large + "; sync a; append a y; sync a", "a=" + large + "y"},
		{"rewrite of a large file", "write a " + large + "; sync a; write a y" + large + "; sync a", "a=y" + large},
		{"content without a name", "write b new; sync b", "a=old"},
		{"name without content", "write b new; syncdir .", "a=old b="},
		{"unsynced rename", "write b new; sync b; rename b a", "a=old"},
		{"content follows a rename", "write b new; sync b; rename b a; syncdir .", "a=new"},
		{"unsynced deletion", "remove a", "a=old"},
		{"synced deletion", "remove a; syncdir .", ""},
		{"a new file under an old name", "remove a; write a new; sync a", "a=old"},
		{"unsynced parent", "mkdir d; write d/b new; sync d/b; syncdir d", "a=old"},
		{"synced parent", "mkdir d; write d/b new; sync d/b; syncdir d; syncdir .", "a=old d/b=new"},
		{"always durable", "write b.db new", "a=old b.db=new"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			_, syncer := runScript(t, tc.script)
			if got := describe(t, syncer.Crash()); got != tc.want {
				t.Errorf("got %.80q, want %.80q", got, tc.want)
			}
		})
	}
}

func TestCrashPartially(t *testing.T) {
	tests := []struct {
		name, script string
		want         []string
	}{
		{"torn append", "append a 12", []string{"a=old", "a=old\x00\x00", "a=old1", "a=old1\x00", "a=old12"}},
		{"a rename is atomic", "rename a b", []string{"a=old", "b=old"}},
		{"deletion", "remove a", []string{"", "a=old"}},
		{"creation", "write b new; sync b", []string{"a=old", "a=old b=new"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			_, syncer := runScript(t, tc.script)
			random := rand.New(rand.NewPCG(1, 2))
			outcomes := map[string]bool{}
			for range 40 {
				outcomes[describe(t, syncer.CrashPartially(random))] = true
			}
			if got := slices.Sorted(maps.Keys(outcomes)); !slices.Equal(got, tc.want) {
				t.Errorf("got outcomes %q, want %q", got, tc.want)
			}
		})
	}
}

func TestFailAt(t *testing.T) {
	root, syncer := runScript(t, "syncdir .; remove a")
	syncer.FailAt(1)
	if err := syncer.SyncDir(root); !errors.Is(err, fsynctest.ErrInjected) || describe(t, syncer.Crash()) != "a=old" {
		t.Errorf("got error %v, want the injected one and no effect", err)
	}
	if err := syncer.SyncDir(root); err != nil || syncer.Syncs() != 3 {
		t.Errorf("got error %v in sync %d, want none in sync 3", err, syncer.Syncs())
	}
}

func TestCrashAt(t *testing.T) {
	root, syncer := runScript(t, "rename a b")
	syncer.CrashAt(2, nil)
	if err := syncer.SyncDir(root); err != nil || syncer.Crashed() {
		t.Fatalf("crashed too early: %v", err)
	}
	if err := os.Remove(filepath.Join(root, "b")); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := syncer.SyncDir(root); !errors.Is(err, fsynctest.ErrPowerFailure) || !syncer.Crashed() {
			t.Errorf("got error %v, want the power failure", err)
		}
	}
	if got := describe(t, syncer.Crash()); got != "b=old" {
		t.Errorf("got %q, want the state after the first sync", got)
	}
}

// runScript runs commands that are separated by semicolons, in a directory whose file "a" contains "old".
func runScript(t *testing.T, script string) (string, *fsynctest.Syncer) {
	t.Helper()
	root := t.TempDir()
	if err := os.WriteFile(filepath.Join(root, "a"), []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	syncer := fsynctest.New(t, root)
	syncer.AlwaysDurable("*.db")
	for command := range strings.SplitSeq(script, ";") {
		if words := strings.Fields(command); len(words) > 0 {
			if err := runCommand(syncer, root, words); err != nil {
				t.Fatalf("%.40s: %v", command, err)
			}
		}
	}
	return root, syncer
}

func runCommand(syncer *fsynctest.Syncer, root string, words []string) error {
	path := filepath.Join(root, words[1])
	switch words[0] {
	case "write":
		return os.WriteFile(path, []byte(words[2]), 0o600)
	case "rename":
		return os.Rename(path, filepath.Join(root, words[2]))
	case "remove":
		return os.Remove(path)
	case "mkdir":
		return os.Mkdir(path, 0o700)
	case "syncdir":
		return syncer.SyncDir(path)
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	if words[0] == "sync" {
		return syncer.SyncFile(file)
	}
	_, err = file.WriteString(words[2])
	return err
}

// describe returns the files under root as "name=content", separated by spaces.
func describe(t *testing.T, root string) string {
	t.Helper()
	var files []string
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(root, name))
		files = append(files, name+"="+string(content))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(files, " ")
}
