/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/parquet-go/parquet-go"
	"golang.org/x/sync/errgroup"
)

// Counted is a value, and how many exchanges have it.
type Counted struct {
	Value     string
	Exchanges int
}

// Values returns what the chosen exchanges have under the name of a field or an attribute, the most frequent value first.
func (t *Table) Values(ctx context.Context, f Filter, name string) (counted []Counted, err error) {
	all := &values{name: name, counts: make(map[string]int)}
	err = t.sum(ctx, f, "", all)
	for value, n := range all.counts {
		counted = append(counted, Counted{value, n})
	}
	slices.SortFunc(counted, func(a, b Counted) int { return cmp.Or(b.Exchanges-a.Exchanges, cmp.Compare(a.Value, b.Value)) })
	return counted, err
}

// Step is what came of the requests that arrived in a step of time.
type Step struct {
	From, To           time.Time
	Requests, Failures int
	// Tokens are those of requests and answers by the value of a field or an attribute. Without one they are under an empty text.
	Tokens map[string]int64
	// took counts exchanges by the class of their duration.
	took map[int]int
}

// Summary returns the steps of the time that a filter chooses, which has both ends. Tokens are by a name.
func (t *Table) Summary(ctx context.Context, f Filter, by string) ([]Step, error) {
	long := stepOf(f.To.Sub(f.From)).Microseconds()
	first := max(f.From.UnixMicro(), 0) / long
	last := max((f.To.UnixMicro()-1)/long, first)
	f.From, f.To = time.UnixMicro(first*long), time.UnixMicro((last+1)*long)
	all := &steps{long: long, by: by, of: make(map[int64]*Step)}
	err := t.sum(ctx, f, fmt.Sprint(by, " ", long), all)
	var summary []Step
	for number := first; number <= last; number++ {
		step := *all.step(number)
		step.From, step.To = time.UnixMicro(number*long), time.UnixMicro((number+1)*long)
		summary = append(summary, step)
	}
	return summary, err
}

// stepOf returns how long a step is, so that there are some dozens of them.
func stepOf(all time.Duration) time.Duration {
	const most, day = 60, 24 * time.Hour
	for _, long := range []time.Duration{
		time.Second, 5 * time.Second, 15 * time.Second, time.Minute, 5 * time.Minute, 10 * time.Minute, 30 * time.Minute,
		time.Hour, 3 * time.Hour, 6 * time.Hour, 12 * time.Hour,
	} {
		if all <= most*long {
			return long
		}
	}
	return (all/most/day + 1) * day
}

// classes is how many classes of durations there are from one to its double: they are right to 2%.
const classes = 16

func classOf(ms int64) int { return int(math.Round(classes * math.Log2(float64(max(ms, 0)+1)))) }

// Took returns within how many milliseconds a share of the exchanges ended, or nil if none did.
func Took(share float64, steps ...Step) *int64 {
	took, all, ended := make(map[int]int), 0, 0
	for _, step := range steps {
		for class, n := range step.took {
			took[class] += n
			all += n
		}
	}
	for _, class := range slices.Sorted(maps.Keys(took)) {
		if ended += took[class]; float64(ended) >= share*float64(all) {
			ms := int64(math.Round(math.Exp2(float64(class)/classes))) - 1
			return &ms
		}
	}
	return nil
}

// sum adds up what exchanges have.
type sum interface {
	// empty returns a sum of the same kind.
	empty() sum
	add(other sum)
	exchange(x *Exchange)
	// columns adds the rows of a group that weren't ruled out.
	columns(s *searching)
}

// sum adds up the exchanges that a filter chooses. What can't be read is left out. A file remembers its sums by their names.
func (t *Table) sum(ctx context.Context, f Filter, name string, all sum) error {
	const atOnce = 4
	f.heads = true
	sources, err := t.sources(ctx, f)
	if err != nil {
		return err
	}
	var adding sync.Mutex
	work, ctx := errgroup.WithContext(ctx)
	work.SetLimit(atOnce)
	for _, s := range sources {
		work.Go(func() error {
			part := all.empty()
			var err error
			if s.look != nil {
				part, err = t.sumOf(ctx, s.file, f, name, part)
			} else {
				for x, failed := range s.exchanges {
					if failed == nil {
						part.exchange(x)
					} else if !isUnreadable(failed) {
						err = failed
					}
				}
			}
			if isUnreadable(err) || errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			adding.Lock()
			defer adding.Unlock()
			all.add(part)
			return err
		})
	}
	return work.Wait()
}

// sumOf returns the sum of a file.
func (t *Table) sumOf(ctx context.Context, file File, f Filter, name string, part sum) (sum, error) {
	const most = 10
	opened, err := t.open(ctx, file)
	if err != nil || MicrosOf(f.From) > opened.newest {
		return part, err
	}
	// Time goes on, and most files stay within it.
	if MicrosOf(f.From) <= opened.oldest {
		f.From = time.Time{}
	}
	if MicrosOf(f.To) > opened.newest {
		f.To = time.Time{}
	}
	key := name + "?" + f.Values().Encode()
	if f.Of != nil {
		key += fmt.Sprintf("#%q", *f.Of)
	}
	opened.summing.Lock()
	known := opened.sums[key]
	opened.summing.Unlock()
	if known != nil {
		return known, nil
	}
	err = reading(file, func() error {
		for _, group := range opened.RowGroups() {
			rows, err := search(opened.File, group, &f)
			if err != nil {
				return err
			}
			s := searching{file: opened.File, group: group, out: slices.Repeat([]bool{true}, int(group.NumRows()))}
			for _, row := range rows {
				s.out[row] = false
			}
			part.columns(&s)
			if err := errors.Join(s.err, ctx.Err()); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil && name != "" {
		opened.summing.Lock()
		defer opened.summing.Unlock()
		if opened.sums == nil || len(opened.sums) >= most {
			opened.sums = make(map[string]sum)
		}
		opened.sums[key] = part
	}
	return part, err
}

// values gives the values of a column in the rows that weren't ruled out.
func (s *searching) values(use func(row int64, value parquet.Value), path ...string) {
	var last parquet.Value
	s.each(func(v parquet.Value) bool {
		last = v
		return !v.IsNull()
	}, func(row, _ int64) {
		if !s.out[row] {
			use(row, last)
		}
	}, func(row int64) bool { return !s.out[row] }, path...)
}

// under gives what the rows that weren't ruled out have under the name of a field or an attribute. A text is valid for the
// moment.
func (s *searching) under(name string, use func(row int64, value string)) {
	if field := FieldOf(name); field != nil {
		for _, column := range field.columns {
			s.values(func(row int64, value parquet.Value) { use(row, textIn(value)) }, column)
		}
		return
	}
	all := func(int64) bool { return true }
	// The keys and values are in the same order.
	var named []int64
	s.each(func(v parquet.Value) bool { return !v.IsNull() && textIn(v) == attributeOf(name) }, func(_, place int64) { named = append(named, place) }, all, "metadata", "key_value", "key")
	var last parquet.Value
	s.each(func(v parquet.Value) bool {
		last = v
		return len(named) > 0
	}, func(row, place int64) {
		if len(named) > 0 && named[0] == place {
			if named = named[1:]; !s.out[row] {
				use(row, textIn(last))
			}
		}
	}, all, "metadata", "key_value", "value")
}

// under returns what an exchange has under the name of a field or an attribute.
func (x *Exchange) under(name string) []string {
	if field := FieldOf(name); field != nil {
		return field.of(x)
	}
	return []string{x.Metadata[attributeOf(name)]}
}

// values counts exchanges by their values under a name.
type values struct {
	name   string
	counts map[string]int
	// bytes are those of the values.
	bytes int
}

func (v *values) count(value string, n int) {
	const most = 4 << 20
	if _, known := v.counts[value]; !known {
		if value == "" || v.bytes > most {
			return
		}
		value = strings.Clone(value)
		v.bytes += len(value) + metadataBytes
	}
	v.counts[value] += n
}

func (v *values) empty() sum { return &values{name: v.name, counts: make(map[string]int)} }

func (v *values) add(other sum) {
	for value, n := range other.(*values).counts {
		v.count(value, n)
	}
}

func (v *values) exchange(x *Exchange) {
	for _, value := range x.under(v.name) {
		v.count(value, 1)
	}
}

func (v *values) columns(s *searching) {
	s.under(v.name, func(_ int64, value string) { v.count(value, 1) })
}

// steps are those of a summary by their number since 1970.
type steps struct {
	// long is how many microseconds each has.
	long int64
	by   string
	of   map[int64]*Step
}

func (s *steps) step(number int64) *Step {
	if s.of[number] == nil {
		s.of[number] = &Step{Tokens: make(map[string]int64), took: make(map[int]int)}
	}
	return s.of[number]
}

func (s *steps) empty() sum { return &steps{long: s.long, by: s.by, of: make(map[int64]*Step)} }

func (s *steps) add(other sum) {
	for number, from := range other.(*steps).of {
		to := s.step(number)
		to.Requests += from.Requests
		to.Failures += from.Failures
		for class, n := range from.took {
			to.took[class] += n
		}
		for value, n := range from.Tokens {
			to.use(value, n)
		}
	}
}

// use adds tokens. Very many or long values have none of their own.
func (s *Step) use(value string, tokens int64) {
	const most, longest = 100, 200
	if tokens <= 0 {
		return
	}
	if _, known := s.Tokens[value]; !known && (len(s.Tokens) >= most || len(value) > longest) {
		value = ""
	}
	s.Tokens[value] += tokens
}

func (s *steps) exchange(x *Exchange) {
	step := s.step(int64(x.Time) / s.long)
	step.Requests++
	if x.Failed != nil && *x.Failed {
		step.Failures++
	}
	if x.DurationMS != nil {
		step.took[classOf(*x.DurationMS)]++
	}
	for _, tokens := range []*int64{x.InputTokens, x.OutputTokens} {
		if tokens != nil {
			step.use(x.under(s.by)[0], *tokens)
		}
	}
}

func (s *steps) columns(rows *searching) {
	of := make([]*Step, len(rows.out))
	rows.values(func(row int64, at parquet.Value) {
		of[row] = s.step(at.Int64() / s.long)
		of[row].Requests++
	}, "time")
	rows.values(func(row int64, failed parquet.Value) {
		if failed.Boolean() {
			of[row].Failures++
		}
	}, "failed")
	rows.values(func(row int64, ms parquet.Value) { of[row].took[classOf(ms.Int64())]++ }, "duration_ms")

	tokens, some := make([]int64, len(rows.out)), false
	for _, column := range []string{"input_tokens", "output_tokens"} {
		rows.values(func(row int64, n parquet.Value) {
			tokens[row] += n.Int64()
			some = true
		}, column)
	}
	if !some {
		return
	}
	known := make(map[string]string)
	rows.under(s.by, func(row int64, value string) {
		if _, found := known[value]; !found {
			value = strings.Clone(value)
			known[value] = value
		}
		of[row].use(known[value], tokens[row])
		tokens[row] = 0
	})
	for row, n := range tokens {
		if of[row] != nil {
			of[row].use("", n)
		}
	}
}
