/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package fixable_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
)

func TestRemedyStaysAField(t *testing.T) {
	loop := fixable.Errorf("is a loop").WithRemedy("use sink %d", 2)
	for _, test := range []struct {
		err                    error
		message, remedy, print string
	}{
		{errors.New("failed"), "failed", "", "failed"},
		{loop, "is a loop", "use sink 2", "is a loop; to fix: use sink 2"},
		{fmt.Errorf("a: %w (b)", loop), "a: is a loop (b)", "use sink 2", "a: is a loop (b); to fix: use sink 2"},
		{loop.AndThen("retry"), "is a loop", "use sink 2; retry", "is a loop; to fix: use sink 2; retry"},
		{loop.AndThen(""), "is a loop", "use sink 2", "is a loop; to fix: use sink 2"},
		{fixable.Errorf("failed").AndThen("retry"), "failed", "retry", "failed; to fix: retry"},
		// A user can write the separator, for example into the key of an annotation, but cannot write a remedy.
		{fixable.Errorf("no %q", "a; to fix: b"), `no "a; to fix: b"`, "", `no "a; to fix: b"`},
	} {
		got := fixable.From(test.err)
		if got.Message != test.message || got.Remedy != test.remedy || got.Error() != test.print {
			t.Errorf("%v: got %#v, which prints as %q", test.err, got, got.Error())
		}
	}
}

// A remedy that is spelled into a message is missing from the field remedy of a status, and from "sidenote check".
func TestOnlyThisPackageSpellsTheSeparator(t *testing.T) {
	repository := os.DirFS("../../..")
	var spellers []string
	for _, root := range []string{"cmd", "pkg"} {
		err := fs.WalkDir(repository, root, func(name string, _ fs.DirEntry, err error) error {
			isTest := strings.HasSuffix(name, "_test.go") || strings.HasSuffix(path.Dir(name), "test")
			if err != nil || isTest || path.Ext(name) != ".go" {
				return err
			}
			source, err := fs.ReadFile(repository, name)
			if strings.Contains(string(source), "to fix:") {
				spellers = append(spellers, name)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if len(spellers) != 1 || spellers[0] != "pkg/internal/fixable/fixable.go" {
		t.Errorf("got the separator in %v; use fixable.Error.WithRemedy", spellers)
	}
}
