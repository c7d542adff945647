/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package paniclog_test

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/sidenote-dev/sidenote/pkg/internal/paniclog"
)

func failOnPayload() { panic("a secret") }

func TestStackIsLoggedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.ErrorLevel)
		panics := paniclog.New(zap.New(core))
		for range 150 {
			func() {
				defer func() {
					if recover() != nil {
						panics.Log("recovered")
					}
				}()
				failOnPayload()
			}()
			time.Sleep(time.Second)
		}

		if logs.Len() != 3 {
			t.Fatalf("got %d entries in 150 seconds, want 3", logs.Len())
		}
		entry := fmt.Sprint(logs.All()[0])
		if !strings.Contains(entry, "failOnPayload") || strings.Contains(entry, "secret") {
			t.Errorf("got %s, want the function that panicked, and not the value", entry)
		}
	})
}

// expectedPanics lists the files that call a library which panics on invalid input. They return an error or a result
// that tells the user about that input, and their callers have no log.
var expectedPanics = map[string]string{
	"pkg/cli/internal/triggerfilter/filter.go":        "a CESQL expression on which Eventing panics too",
	"pkg/internal/cesql/cesql.go":                     "a CESQL expression on which the SDK panics",
	"pkg/inferencetable/analysis/flatparquet/part.go": "a corrupt Parquet file of the user",
	"pkg/inferencetable/storage/block/source.go":      "a corrupt Parquet file of the table",
}

func TestEveryRecoveredPanicIsLogged(t *testing.T) {
	recovery := regexp.MustCompile(`\brecover\(\).*\n(.*\n.*)`)
	repository := os.DirFS("../../..")
	logged := 0
	for _, root := range []string{"cmd", "pkg"} {
		err := fs.WalkDir(repository, root, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") || expectedPanics[name] != "" {
				return err
			}
			source, err := fs.ReadFile(repository, name)
			for _, match := range recovery.FindAllStringSubmatch(string(source), -1) {
				// Code that runs only once needs no limit.
				if !strings.Contains(match[1], "panics.Log(") && !strings.Contains(match[1], "zap.Stack(") {
					t.Errorf("%s recovers from a panic without logging it:\n%s", name, match[0])
				}
				logged++
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if logged < 10 {
		t.Errorf("got %d calls of recover, want at least 10", logged)
	}
}
