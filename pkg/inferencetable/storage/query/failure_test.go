/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// outcome is what all kinds of results have in common.
type outcome struct {
	Exchanges  int
	Unreadable []string
}

func newOutcome(exchanges int, unreadable []*table.UnreadableError) outcome {
	result := outcome{Exchanges: exchanges}
	for _, file := range unreadable {
		result.Unreadable = append(result.Unreadable, file.File)
	}
	return result
}

func countDistinct(exchanges iter.Seq2[*table.Exchange, error]) (result outcome, _ error) {
	isSeen := make(map[table.Key]bool)
	for x, err := range exchanges {
		file, isUnreadable := table.AsUnreadable(err)
		switch {
		case isUnreadable:
			result.Unreadable = append(result.Unreadable, file.File)
		case err != nil:
			return result, err
		case isSeen[x.Key()]:
			return result, fmt.Errorf("got %s twice", x.Key())
		default:
			isSeen[x.Key()] = true
			result.Exchanges++
		}
	}
	return result, nil
}

// allMethods adds those that need rows with the input "word", and an attribute of their own.
func allMethods() map[string]func(context.Context, *query.Executor, table.Filter) (outcome, error) {
	all := maps.Clone(methods)
	all["sorted Select"] = func(ctx context.Context, e *query.Executor, filter table.Filter) (outcome, error) {
		return countDistinct(e.Select(ctx, table.Query{Filter: filter, Sort: table.Sort{By: "input_tokens"}}))
	}
	all["Search"] = func(ctx context.Context, e *query.Executor, filter table.Filter) (outcome, error) {
		filter.Search = "word"
		return countDistinct(table.Exchanges(e.Search(ctx, table.SearchQuery{Query: table.Query{Filter: filter}})))
	}
	all["MetadataKeys"] = func(ctx context.Context, e *query.Executor, filter table.Filter) (outcome, error) {
		keys, err := e.MetadataKeys(ctx, filter)
		return outcome{Exchanges: len(keys)}, err
	}
	return all
}

// wordRows returns rows for allMethods, which are in seven conversations and spread over some days.
func wordRows(count, days int) rowset.Rows {
	var rows rowset.Rows
	for i := range count {
		x := turn(fmt.Sprint(i%7), fmt.Sprint(i), i%days*daySeconds+i)
		x.Input, x.InputTokens, x.Metadata = "word", new(int64(i)), map[string]string{fmt.Sprint("key", i): "set"}
		rows = append(rows, x)
	}
	return rows
}

var methods = map[string]func(context.Context, *query.Executor, table.Filter) (outcome, error){
	"Select": func(ctx context.Context, e *query.Executor, filter table.Filter) (outcome, error) {
		return countDistinct(e.Select(ctx, table.Query{Filter: filter}))
	},
	"Aggregate": func(ctx context.Context, e *query.Executor, filter table.Filter) (outcome, error) {
		aggregation, err := table.CountBy(ctx, e, filter, "correlation_id")
		result := newOutcome(0, aggregation.Unreadable)
		for _, group := range aggregation.Groups {
			result.Exchanges += group.Exchanges
		}
		return result, err
	},
	"Conversations": func(ctx context.Context, e *query.Executor, filter table.Filter) (outcome, error) {
		page, err := e.Conversations(ctx, table.ConversationQuery{Filter: filter, Limit: 10})
		result := newOutcome(0, page.Unreadable)
		for _, conversation := range page.Conversations {
			result.Exchanges += conversation.Turns
		}
		return result, err
	},
}

// threeFiles has two exchanges in each file. File 1 has the latest turn of a conversation that is in all of them.
func threeFiles(t *testing.T) (*storage, *query.Executor) {
	return newStorage(t,
		rowset.Rows{turn("long", "a", 1), turn("", "b", 2)},
		rowset.Rows{turn("short", "c", 2), turn("long", "d", 9)},
		rowset.Rows{turn("long", "e", 3), turn("other", "f", 4)})
}

// failAtEachStep runs each method once for each of its operations on file 1. From that operation on, fail is called.
func failAtEachStep(t *testing.T, fail func(f *file, isFirst bool) error, check func(*testing.T, outcome, error)) {
	for name, method := range methods {
		for step, hasFailed := 0, true; hasFailed; step++ {
			t.Run(fmt.Sprint(name, "/", step), func(t *testing.T) {
				s, executor := threeFiles(t)
				done := 0
				s.fail = func(f *file, _ string) error {
					if f.name != "1" {
						return nil
					}
					done++
					if done <= step {
						return nil
					}
					return fail(f, done == step+1)
				}
				got, err := method(t.Context(), executor, table.Filter{})
				hasFailed = done > step
				if hasFailed {
					check(t, got, err)
				} else if step == 0 {
					t.Error("the file was not read")
				}
			})
		}
	}
}

func TestUnreadableFileIsSkippedAndNamedOnce(t *testing.T) {
	fail := func(f *file, _ bool) error {
		return fmt.Errorf("wrapped: %w", &table.UnreadableError{File: f.name, Reason: "corrupt"})
	}
	failAtEachStep(t, fail, func(t *testing.T, got outcome, err error) {
		want := outcome{Exchanges: 4, Unreadable: []string{"1"}}
		if strings.Contains(t.Name(), "/Select/") && got.Exchanges == 5 {
			// The newest row was returned before the rest of its file turned out to be corrupt.
			want.Exchanges++
		}
		expectEqual(t, "result", must(got, err), want)
	})
}

func TestErasureDuringAQueryLosesNoOtherRow(t *testing.T) {
	fail := func(f *file, isFirst bool) error {
		if !isFirst {
			return nil
		}
		f.erase("c")
		return table.ErrConflict
	}
	failAtEachStep(t, fail, func(t *testing.T, got outcome, err error) {
		expectEqual(t, "result", must(got, err), outcome{Exchanges: 5})
	})
}

// Each file is merged away just as a query gets to it, as in a round of compaction.
func TestCompactionDuringAQueryLosesNoRow(t *testing.T) {
	const files = 20
	for name, method := range allMethods() {
		for _, movedAt := range []string{"open", "read", "time"} {
			t.Run(name+"/"+movedAt, func(t *testing.T) {
				s, executor := newStorage(t, slices.Collect(slices.Chunk(wordRows(5*files, 3), 5))...)
				filter := table.Filter{Since: noon, Until: noon.AddDate(0, 0, 3)}
				// A pending file has no cached results, so each snapshot opens it again.
				for _, f := range s.files {
					f.isPending = true
				}
				// Only one file moves during each snapshot, so the query needs many.
				lastMove := 0
				s.fail = func(f *file, operation string) error {
					index, wasMerged := slices.Index(s.files, f), strings.HasPrefix(f.name, "merged")
					if index >= 0 && !wasMerged && operation == movedAt && lastMove < len(s.listed) {
						s.files[index], lastMove = &file{name: "merged " + f.name, rows: f.rows}, len(s.listed)
					}
					switch {
					case slices.Contains(s.files, f):
						return nil
					case operation == "open":
						return query.ErrMoved
					default:
						return table.ErrNotFound
					}
				}
				expectEqual(t, "result", must(method(t.Context(), executor, filter)), outcome{Exchanges: 5 * files})
				if movedAt == "open" && len(s.listed) < files {
					t.Errorf("the query took only %d snapshots", len(s.listed))
				}
			})
		}
	}
}

func TestMovedFileIsNotOpenedAgain(t *testing.T) {
	for name, method := range methods {
		s, executor := threeFiles(t)
		s.fail = func(f *file, _ string) error {
			if f.name != "1" {
				return nil
			}
			s.files[1] = &file{name: "merged", rows: f.rows}
			return query.ErrMoved
		}
		expectEqual(t, name, must(method(t.Context(), executor, table.Filter{})), outcome{Exchanges: 6})
		expectEqual(t, name+": attempts to open", s.operations["1 open"], 1)
	}
}

func TestSelectKeepsFinishedDaysAfterAMove(t *testing.T) {
	for _, test := range []struct {
		oldestFirst     bool
		finished, moved string
	}{{false, "1", "0"}, {true, "0", "1"}} {
		s, executor := newStorage(t, rowset.Rows{turn("", "a", 0)}, rowset.Rows{turn("", "b", daySeconds)})
		s.fail = func(f *file, _ string) error {
			if f.name != test.moved {
				return nil
			}
			s.files[slices.Index(s.files, f)] = &file{name: "merged", rows: f.rows}
			return query.ErrMoved
		}
		filter := table.Filter{IDs: []string{map[string]string{"0": "a", "1": "b"}[test.moved]}}
		got, err := countDistinct(executor.Select(t.Context(), table.Query{Filter: filter, OldestFirst: test.oldestFirst}))
		expectEqual(t, "result", must(got, err), outcome{Exchanges: 1})
		expectEqual(t, "times that the finished day was opened", s.operations[test.finished+" open"], 1)
	}
}

func TestFileThatKeepsDisappearingIsAConflict(t *testing.T) {
	failAtEachStep(t, func(*file, bool) error { return table.ErrNotFound }, func(t *testing.T, _ outcome, err error) {
		if !errors.Is(err, table.ErrConflict) || errors.Is(err, table.ErrNotFound) {
			t.Errorf("got %v, want only a conflict", err)
		}
	})
}

func TestUnavailableStorageEndsAQuery(t *testing.T) {
	failAtEachStep(t, func(*file, bool) error { return table.ErrUnavailable }, func(t *testing.T, _ outcome, err error) {
		if !errors.Is(err, table.ErrUnavailable) {
			t.Errorf("got %v", err)
		}
	})
}

func TestEveryMethod(t *testing.T) {
	for name, method := range methods {
		t.Run(name, func(t *testing.T) {
			s, executor := threeFiles(t)
			s.corrupt = []*table.UnreadableError{{File: "known"}, {File: "known"}}
			expectEqual(t, "result with an unreadable file in the snapshot",
				must(method(t.Context(), executor, table.Filter{})), outcome{Exchanges: 6, Unreadable: []string{"known"}})

			_, err := method(t.Context(), executor, table.Filter{Where: map[string][]string{"status": {"ok"}}})
			if !errors.Is(err, table.ErrInvalid) {
				t.Errorf("invalid filter: got %v", err)
			}

			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			s.fail = func(*file, string) error {
				cancel()
				return nil
			}
			if _, err := method(ctx, executor, table.Filter{Text: "a"}); !errors.Is(err, context.Canceled) {
				t.Errorf("canceled query: got %v", err)
			}
		})
	}
}
