/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"math"
	"os"
	"slices"
	"strings"
)

// A replay is a file of its own. Its rows have the times, ids, services and metadata of the recorded exchanges, so the same
// filter chooses both.
const (
	replayPrefix = "replay="
	replayFile   = "/answers.parquet"
	// reportKey is the name of the report in the file's metadata.
	reportKey = "sidenote.report"
)

// AddReplay keeps the answers of a replay, which are in the order of their times, and returns its name. What a mask hides is
// hidden in them, too.
func (t *Table) AddReplay(ctx context.Context, to string, answers iter.Seq2[*Exchange, error], report func() string) (name string, err error) {
	erasures := t.erasures.Load()
	// A replay may take days, and a bucket ends an upload that takes long.
	whole, err := os.CreateTemp(t.Dir, "replay-")
	if err != nil {
		return "", err
	}
	defer func() {
		whole.Close()
		_ = os.Remove(whole.Name()) // Windows does this only now.
	}()
	_ = os.Remove(whole.Name()) // A crash leaves nothing.
	err = WriteParquet(whole, func(yield func(*Exchange, error) bool) {
		for x, err := range answers {
			if err == nil {
				x.clean()
				t.redactAndDecode(x)
				t.mask.redactInputRepeats(x)
			}
			if !yield(x, err) {
				return
			}
		}
	}, report)
	if err != nil {
		return "", err
	}
	t.changing.Lock()
	defer t.changing.Unlock()
	if t.erasures.Load() != erasures {
		return "", errors.New("exchanges were erased during the replay, so its results were discarded: run it again")
	}
	name = fmt.Sprintf("%s-%s-%s", t.Now().UTC().Format("2006-01-02T1504"), fileSafe(to), strings.ToLower(rand.Text()[:6]))
	return name, t.Files.Write(ctx, File{Name: replayPrefix + name + replayFile}, func(w io.Writer) error {
		_, err := io.Copy(w, io.NewSectionReader(whole, 0, math.MaxInt64))
		return err
	})
}

// Replays returns the names of the replays, the latest first.
func (t *Table) Replays(ctx context.Context) (names []string, err error) {
	files, err := t.Files.List(ctx, replayPrefix)
	for _, file := range slices.Backward(files) {
		names = append(names, strings.TrimSuffix(strings.TrimPrefix(file.Name, replayPrefix), replayFile))
	}
	return names, err
}

// Report returns what the command said of a replay. The error is fs.ErrNotExist if there is no such replay.
func (t *Table) Report(ctx context.Context, name string) (string, error) {
	file, err := t.replay(ctx, name)
	if err != nil {
		return "", err
	}
	opened, err := t.open(ctx, file)
	if err != nil {
		return "", err
	}
	report, _ := opened.Lookup(reportKey)
	return report, nil
}

// FindAnswers gives the answers of a replay that a filter chooses.
func (t *Table) FindAnswers(ctx context.Context, name string, f Filter) exchanges {
	return func(yield func(*Exchange, error) bool) {
		file, err := t.replay(ctx, name)
		if err != nil {
			yield(nil, err)
			return
		}
		t.inFile(ctx, file, f)(yield)
	}
}

func (t *Table) replay(ctx context.Context, name string) (File, error) {
	files, err := t.Files.List(ctx, replayPrefix)
	for _, file := range files {
		if file.Name == replayPrefix+name+replayFile {
			return file, err
		}
	}
	if err == nil {
		err = fs.ErrNotExist
	}
	return File{}, err
}
