/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"iter"
	"math"
	"slices"
	"strings"

	bolt "go.etcd.io/bbolt"
	"golang.org/x/sync/errgroup"
)

// exchanges gives exchanges. It goes on after an error that is Unreadable, and ends with any other.
type exchanges = iter.Seq2[*Exchange, error]

// Unreadable is the error for a file that can't be read, or for a damaged row, which has a file of its own. Its
// exchanges are left out, and all others are there.
type Unreadable struct {
	// Name is that of the file.
	Name string
	Why  error
}

func (u *Unreadable) Error() string { return "cannot read " + u.Name + ": " + u.Why.Error() }

func (u *Unreadable) Unwrap() error { return u.Why }

func isUnreadable(err error) bool {
	_, is := errors.AsType[*Unreadable](err)
	return is
}

// Find gives the exchanges that a filter chooses, the newest first unless it says otherwise, and an error for each file that can't be read. It
// reads as it is asked for more, and ends with the error of ctx when that is done.
func (t *Table) Find(ctx context.Context, f Filter) exchanges {
	return func(yield func(*Exchange, error) bool) {
		sources, err := t.sources(ctx, f)
		if err != nil {
			yield(nil, err)
			return
		}
		merge(sources, f.OldestFirst)(yield)
	}
}

// Count returns how many exchanges a filter chooses, and what can't be read.
func (t *Table) Count(ctx context.Context, f Filter) (count int, unreadable []string, err error) {
	f.heads = true
	sources, err := t.sources(ctx, f)
	for i, s := range sources {
		if i%(maxOpened/2) == 0 {
			lookAt(sources[i:min(i+maxOpened/2, len(sources))]) // An error comes again below.
		}
		exchanges := s.exchanges
		if s.look != nil {
			exchanges = func(yield func(*Exchange, error) bool) {
				rows, err := t.countIn(ctx, s.file, f)
				if count += rows; err != nil {
					yield(nil, err)
				}
			}
		}
		for _, err := range exchanges {
			switch {
			case err == nil:
				count++
			case isUnreadable(err):
				unreadable = append(unreadable, err.Error())
			case !errors.Is(err, fs.ErrNotExist): // It was deleted meanwhile.
				return count, unreadable, err
			}
		}
	}
	return count, unreadable, err
}

// countIn counts the exchanges of a file without reading them.
func (t *Table) countIn(ctx context.Context, file File, f Filter) (count int, err error) {
	opened, err := t.open(ctx, file)
	if err != nil {
		return 0, err
	}
	for _, group := range opened.RowGroups() {
		if err := reading(file, func() error {
			rows, err := search(opened.File, group, &f)
			count += len(rows)
			return errors.Join(err, ctx.Err())
		}); err != nil {
			return count, err
		}
	}
	return count, nil
}

// Get returns the exchange of a correlation id and a time, or nil. Of is as in Filter.
func (t *Table) Get(ctx context.Context, id string, at Micros, of *Teams) (*Exchange, error) {
	var unreadable error
	for x, err := range t.Find(ctx, Filter{Where: map[string]string{"correlation_id": id}, From: at.Time(), To: (at + 1).Time(), Of: of}) {
		if isUnreadable(err) {
			unreadable = err
			continue
		}
		return x, err
	}
	return nil, unreadable
}

// source has some of the exchanges.
type source struct {
	// file is where they are: without a name they wait, and without a version they are in the store.
	file File
	// exchanges gives them in the order of merge.
	exchanges exchanges
	// rank is the time of the next one, or a later time. Look returns a better one. With the oldest first, it is that before 1970.
	rank Micros
	look func() (rank Micros, err error)

	next func() (*Exchange, error, bool)
	head *Exchange
}

// merge gives the exchanges of several sources, the newest or the oldest first. It looks at a source only when that
// may have the next one.
func merge(sources []*source, oldestFirst bool) exchanges {
	return func(yield func(*Exchange, error) bool) {
		byRank := func(a, b *source) int { return cmp.Compare(a.rank, b.rank) }
		slices.SortFunc(sources, byRank)
		var active []*source
		for len(active)+len(sources) > 0 {
			if last := len(sources) - 1; last >= 0 && (len(active) == 0 || byRank(sources[last], slices.MaxFunc(active, byRank)) >= 0) {
				first, _ := slices.BinarySearchFunc(sources, sources[last], byRank)
				for i, err := range lookAt(sources[first:]) {
					switch {
					case err == nil:
						active = append(active, sources[first+i])
					case !pass(err, yield):
						return
					}
				}
				sources = sources[:first]
				continue
			}
			s := slices.MaxFunc(active, byRank)
			if s.head != nil {
				if !yield(s.head, nil) {
					return
				}
				s.head = nil
			}
			if s.next == nil {
				next, stop := iter.Pull2(s.exchanges)
				defer stop()
				s.next = next
			}
			x, err, more := s.next()
			switch {
			case err != nil:
				if !pass(err, yield) {
					return
				}
			case more:
				if s.head, s.rank = x, x.Time; oldestFirst {
					s.rank = -x.Time
				}
			default:
				active = slices.DeleteFunc(active, func(other *source) bool { return other == s })
			}
		}
	}
}

// pass gives an error, and reports whether others may follow. A file that was deleted meanwhile is none.
func pass(err error, yield func(*Exchange, error) bool) bool {
	return errors.Is(err, fs.ErrNotExist) || yield(nil, err) && isUnreadable(err)
}

// lookAt looks at several sources at once: in a bucket, each look waits for requests. It returns an error or nil for each.
func lookAt(sources []*source) []error {
	const atOnce = 16
	var looks errgroup.Group
	looks.SetLimit(atOnce)
	errs := make([]error, len(sources))
	for i, s := range sources {
		if s.look != nil {
			looks.Go(func() error {
				s.rank, errs[i] = s.look()
				return nil
			})
		}
	}
	_ = looks.Wait()
	return errs
}

// sources returns what may have exchanges that a filter chooses.
func (t *Table) sources(ctx context.Context, f Filter) (sources []*source, err error) {
	// The files come after the store: one that is finished meanwhile is then in both, and not in none.
	stored := make(map[string]bool)
	err = t.db.View(func(tx *bolt.Tx) error {
		return tx.Bucket(filesBucket).ForEachBucket(func(name []byte) error {
			stored[string(name)] = true
			return nil
		})
	})
	if err != nil {
		return nil, err
	}
	files, err := t.Files.List(ctx, "day=")
	if err != nil {
		return nil, err
	}
	rank := func(name string) Micros {
		if strings.HasPrefix(name, AnyDay) {
			return math.MaxInt64
		}
		if f.OldestFirst {
			return -MicrosOf(endOf(name).AddDate(0, 0, -1))
		}
		return MicrosOf(endOf(name))
	}
	sources = append(sources, &source{exchanges: t.damaged, rank: math.MaxInt64})
	if !f.OldestFirst {
		sources = append(sources, &source{exchanges: t.backward(ctx, f, waitingBucket, ""), rank: math.MaxInt64})
	}
	for name := range stored {
		if f.choosesFile(name) {
			exchanges := t.backward(ctx, f, filesBucket, name)
			if f.OldestFirst {
				exchanges = t.forward(ctx, f, name)
			}
			sources = append(sources, &source{file: File{Name: name}, exchanges: exchanges, rank: rank(name)})
		}
	}
	for _, file := range files {
		if !stored[file.Name] && f.choosesFile(file.Name) {
			look := func() (Micros, error) {
				opened, err := t.open(ctx, file)
				if err != nil {
					return 0, err
				}
				if f.OldestFirst {
					return -opened.oldest, nil
				}
				return opened.newest, nil
			}
			sources = append(sources, &source{file: file, exchanges: t.inFile(ctx, file, f), rank: rank(file.Name), look: look})
		}
	}
	return sources, nil
}

// choosesFile reports whether a file may have exchanges that the filter chooses.
func (f *Filter) choosesFile(name string) bool {
	if strings.HasPrefix(name, replayPrefix) || strings.HasPrefix(name, AnyDay) {
		return true
	}
	day, file, _ := strings.Cut(name, "/")
	parts := strings.Split(file, ".")
	return len(parts) >= 4 && f.Of.mayHave(parts) && (f.From.IsZero() || day+"/" >= dayPrefix(f.From)) && (f.To.IsZero() || day+"/" <= dayPrefix(f.To)) &&
		(f.Where["namespace"] == "" || parts[0] == fileSafe(f.Where["namespace"])) && (f.Where["service"] == "" || parts[1] == fileSafe(f.Where["service"]))
}

// read returns an exchange of the store, and whether the filter chooses it. It reads the bodies only if it needs them.
func (f *Filter) read(value []byte) (x *Exchange, matches bool, err error) {
	x, bodies, err := decode(value)
	if err != nil || !f.chooses(x) {
		return x, false, err
	}
	if f.Text != "" || !f.heads {
		err = bodies()
	}
	matches = err == nil && f.Matches(x)
	if f.WithoutBodies {
		x.Request, x.RequestBinary, x.Response, x.ResponseBinary = "", nil, "", nil
	}
	return x, matches, err
}

// given is the last of the exchanges that were given, and which others have its time. If a file is finished meanwhile, it has the
// same exchanges in the same order, and perhaps later ones.
type given struct {
	any bool
	at  Micros
	ids map[string]bool
}

func (g *given) note(x *Exchange) {
	if !g.any || g.at != x.Time {
		g.any, g.at, g.ids = true, x.Time, make(map[string]bool)
	}
	g.ids[x.CorrelationID] = true
}

// others passes on what wasn't given yet.
func (g *given) others(yield func(*Exchange, error) bool, oldestFirst bool) func(*Exchange, error) bool {
	return func(x *Exchange, err error) bool {
		if err == nil && g.any && (x.Time == g.at && g.ids[x.CorrelationID] || x.Time != g.at && x.Time < g.at == oldestFirst) {
			return true
		}
		return yield(x, err)
	}
}

// forward gives the exchanges of a file that isn't finished, the oldest first. If it is finished meanwhile, it goes on there.
func (t *Table) forward(ctx context.Context, f Filter, file string) exchanges {
	return func(yield func(*Exchange, error) bool) {
		var given given
		for x, err := range t.rows(file) {
			if errors.Is(err, errFinished) {
				t.inFile(ctx, File{Name: file}, f)(given.others(yield, true))
				return
			}
			if err == nil && !f.Matches(x) {
				continue
			}
			if err == nil {
				given.note(x)
			}
			if !yield(x, cmp.Or(err, ctx.Err())) {
				return
			}
		}
	}
}

// backward gives the exchanges in a bucket of the store that a filter chooses: those that wait, or those
// of a file. If the file is finished meanwhile, it goes on there. It holds no transaction while the caller
// works.
func (t *Table) backward(ctx context.Context, f Filter, bucket []byte, file string) exchanges {
	// How much one transaction looks at and gives.
	const looks, gives, givesBytes = 1000, 50, 8 << 20
	return func(yield func(*Exchange, error) bool) {
		before := keyOf(math.MaxInt64, 0)
		var given given
		if file != "" && !f.To.IsZero() {
			before = keyOf(MicrosOf(f.To), 0)
		}
		for more := true; more; {
			var found []*Exchange
			var damaged [][]byte
			finished := false
			err := t.db.View(func(tx *bolt.Tx) error {
				b := tx.Bucket(bucket)
				if file != "" {
					if b = b.Bucket([]byte(file)); b == nil {
						finished = true
						return nil
					}
				}
				cursor := b.Cursor()
				previous := cursor.Prev
				if key, _ := cursor.Seek(before); key == nil {
					previous = cursor.Last
				}
				key, value := previous()
				for looked, size := 0, 0; key != nil && looked < looks && len(found) < gives && size < givesBytes; key, value = cursor.Prev() {
					before = bytes.Clone(key)
					if x, matches, err := f.read(value); err != nil {
						damaged = append(damaged, before)
					} else if matches {
						found, size = append(found, x), size+len(value)
					}
					looked++
				}
				more = key != nil
				return ctx.Err()
			})
			if err != nil {
				yield(nil, err)
				return
			}
			for _, x := range found {
				if given.note(x); !yield(x, nil) {
					return
				}
			}
			for _, key := range damaged {
				path, err := t.setRowAside(file, key)
				if err == nil {
					err = &Unreadable{path, errDamaged}
				}
				if !yield(nil, err) {
					return
				}
			}
			if finished {
				t.inFile(ctx, File{Name: file}, f)(given.others(yield, false))
				return
			}
		}
	}
}
