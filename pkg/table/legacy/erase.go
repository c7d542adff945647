/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"io/fs"
	"os"
	"slices"
	"strings"

	bolt "go.etcd.io/bbolt"
	"go.uber.org/zap"
)

// Erased says what Erase did.
type Erased struct {
	// Exchanges is how many there were, and Files how many files had some of them.
	Exchanges int `json:"exchanges"`
	Files     int `json:"files"`
	// Remains says which earlier versions of files are still in a bucket, and Unreadable which files can't be read, and
	// why. They may have such exchanges.
	Remains    []string `json:"remains,omitempty"`
	Unreadable []string `json:"unreadable,omitempty"`
}

// Erase deletes the exchanges that a filter chooses. After a crash at any moment, the same call finishes the work.
// Numbers of events stay known, so an event that comes again brings nothing back.
func (t *Table) Erase(ctx context.Context, f Filter) (erased Erased, err error) {
	t.changing.Lock()
	defer t.changing.Unlock()
	defer t.erasures.Add(1)
	if err := t.Claim(ctx); err != nil {
		return erased, err
	}
	// Replays come first: the exchanges tell what is theirs in them.
	if erased.Unreadable, err = t.eraseReplays(ctx, f); err != nil {
		return erased, err
	}
	// What waits comes first: it may move to a file meanwhile.
	if erased.Exchanges, err = t.eraseStored(f, ""); err != nil {
		return erased, err
	}
	f.WithoutBodies = true
	sources, err := t.sources(ctx, f)
	if err != nil {
		return erased, err
	}
	sources = slices.DeleteFunc(sources, func(s *source) bool { return s.file.Name == "" })
	for _, s := range append(sources, &source{exchanges: t.damaged}) {
		for _, err := range s.exchanges {
			found := err == nil
			if found {
				count := 0
				count, err = t.eraseFile(ctx, s.file, f, f.Matches)
				erased.Exchanges += count
			}
			switch {
			case isUnreadable(err):
				erased.Unreadable = append(erased.Unreadable, err.Error())
			case err != nil:
				return erased, fmt.Errorf("erasing in %s: %w", s.file.Name, err)
			default:
				erased.Files++
			}
			if found {
				break // That was all of the file.
			}
		}
	}
	erased.Remains, err = t.deleteEarlier(ctx, f)
	if t.Tables > 1 {
		erased.Remains = append(erased.Remains, fmt.Sprintf(
			"the other %d table servers: run erase against each, or their next flush restores their recent exchanges", t.Tables-1))
	}
	return erased, errors.Join(err, t.overwrite())
}

// eraseReplays erases chosen exchanges in the replays that have any, whatever was answered there. It returns what can't be read.
func (t *Table) eraseReplays(ctx context.Context, f Filter) (unreadable []string, err error) {
	replays, err := t.Files.List(ctx, replayPrefix)
	if err != nil || len(replays) == 0 {
		return nil, err
	}
	type moment struct {
		at Micros
		id string
	}
	gone, seed := make(map[uint64]struct{}), maphash.MakeSeed() // There may be millions.
	hashOf := func(x *Exchange) uint64 { return maphash.Comparable(seed, moment{x.Time, x.CorrelationID}) }
	recorded := f
	recorded.heads = true
	for x, err := range t.Find(ctx, recorded) {
		if err == nil {
			gone[hashOf(x)] = struct{}{}
		} else if !isUnreadable(err) { // Erase names those.
			return nil, err
		}
	}
	chosen := func(x *Exchange) bool {
		_, found := gone[hashOf(x)]
		return found || f.Matches(x)
	}
	for _, file := range replays {
		for x, err := range t.inFile(ctx, file, Filter{}) {
			if err == nil && chosen(x) {
				_, err = t.eraseFile(ctx, file, f, chosen)
			} else if err == nil {
				continue
			}
			if isUnreadable(err) {
				unreadable = append(unreadable, err.Error())
			} else if err != nil {
				return unreadable, fmt.Errorf("erasing in %s: %w", file.Name, err)
			}
			break
		}
	}
	return unreadable, nil
}

// eraseFile writes a file again without the chosen exchanges, which are those of a filter, or deletes it if it has no others.
func (t *Table) eraseFile(ctx context.Context, file File, f Filter, chosen func(*Exchange) bool) (erased int, err error) {
	rows, inStore := t.rows(file.Name), file.Version == ""
	var report func() string
	if !inStore {
		rows = t.inFile(ctx, file, Filter{OldestFirst: true})
		opened, err := t.open(ctx, file)
		if err != nil {
			return 0, err
		}
		if text, found := opened.Lookup(reportKey); found {
			report = func() string { return text }
		}
	}
	err = t.change(file.Name, func() error {
		some, err := save(ctx, t.Files, func(*Exchange) File { return file }, func(yield func(*Exchange, error) bool) {
			for x, err := range rows {
				if err == nil && chosen(x) {
					erased++
				} else if !yield(x, err) {
					return
				}
			}
		}, report)
		if err != nil || some {
			return err
		}
		return t.Files.Delete(ctx, file)
	})
	if err == nil && inStore {
		return t.eraseStored(f, file.Name)
	}
	return erased, err
}

// eraseStored deletes the exchanges that a filter chooses from the store: those of a file, or without a name those
// that wait.
func (t *Table) eraseStored(f Filter, file string) (erased int, err error) {
	err = t.db.Update(func(tx *bolt.Tx) error {
		b := tx.Bucket(waitingBucket)
		if file != "" {
			b = tx.Bucket(filesBucket).Bucket([]byte(file))
		}
		var chosen, halves, damaged [][]byte
		others := 0
		if err := b.ForEach(func(key, value []byte) error {
			x, matches, err := f.read(value)
			if err != nil {
				damaged = append(damaged, bytes.Clone(key))
				return nil
			}
			if !matches {
				others++
				return nil
			}
			half := x.key()
			chosen, halves = append(chosen, bytes.Clone(key)), append(halves, half[:])
			return nil
		}); err != nil {
			return err
		}
		for _, key := range damaged {
			if _, err := t.setAside(b, key); err != nil {
				return err
			}
		}
		erased = len(chosen)
		if file != "" && others == 0 {
			return tx.Bucket(filesBucket).DeleteBucket([]byte(file))
		}
		for i, key := range chosen {
			if err := b.Delete(key); err != nil {
				return err
			}
			if file == "" {
				if err := tx.Bucket(halvesBucket).Delete(halves[i]); err != nil {
					return err
				}
			}
		}
		return nil
	})
	return erased, err
}

// change changes a file, and notes before that its earlier versions are to be deleted.
func (t *Table) change(name string, change func() error) error {
	if err := t.db.Update(func(tx *bolt.Tx) error { return tx.Bucket(earlierBucket).Put([]byte(name), []byte{}) }); err != nil {
		return err
	}
	defer t.opened.forget(name)
	delete(t.written, name)
	return change()
}

// deleteEarlier deletes the noted versions that a bucket still has, and says what remains. That is tried again each day.
func (t *Table) deleteEarlier(ctx context.Context, f Filter) (remains []string, err error) {
	var names [][]byte
	if err := t.db.View(func(tx *bolt.Tx) error {
		return tx.Bucket(earlierBucket).ForEach(func(name, _ []byte) error {
			names = append(names, bytes.Clone(name))
			return nil
		})
	}); err != nil {
		return nil, err
	}
	for _, name := range names {
		if !f.choosesFile(string(name)) {
			continue
		}
		why := t.Files.DeleteEarlier(ctx, string(name))
		if why != nil && !slices.Contains(remains, why.Error()) {
			remains = append(remains, why.Error())
		}
		if why == nil || errors.Is(why, errors.ErrUnsupported) {
			err = errors.Join(err, t.db.Update(func(tx *bolt.Tx) error { return tx.Bucket(earlierBucket).Delete(name) }))
		}
	}
	return remains, errors.Join(err, ctx.Err())
}

// looksBeforeTidying is how often the clock has to say that a day is over before it is deleted. Write looks each minute.
const looksBeforeTidying = 60

// tidy deletes the days before the first one to keep, and what is known of their agents.
func (t *Table) tidy(ctx context.Context, first string) error {
	if err := t.Claim(ctx); err != nil {
		return err
	}
	if err := t.expireOmittedIndex(t.looked.Add(-omittedIndexRetention)); err != nil {
		return err
	}
	if t.RetentionDays > 0 {
		files, err := t.Files.List(ctx, "day=")
		if err != nil {
			return err
		}
		replays, err := t.Files.List(ctx, replayPrefix)
		for _, file := range append(files, replays...) {
			day := file.Name
			if strings.HasPrefix(day, replayPrefix) || strings.HasPrefix(day, AnyDay) {
				// It has what was asked days before.
				if opened, unreadable := t.open(ctx, file); unreadable == nil {
					day = dayPrefix(opened.oldest.Time())
				}
			}
			switch {
			case err != nil || day >= first || !new(Filter).choosesFile(file.Name):
			case strings.HasPrefix(file.Name, AnyDay):
				_, err = t.eraseFile(ctx, file, Filter{}, func(x *Exchange) bool { return dayPrefix(x.Time.Time()) < first })
			default:
				err = t.change(file.Name, func() error { return t.Files.Delete(ctx, file) })
			}
		}
		if err = errors.Join(err, t.forgetDamaged(first), t.forgetAgents(first), t.overwrite()); err != nil {
			return err
		}
	}
	remains, err := t.deleteEarlier(ctx, Filter{})
	if len(remains) > 0 {
		t.Logger.Warn("noncurrent versions of deleted files remain in the bucket", zap.Int("files", len(remains)), zap.String("first", remains[0]))
	}
	return err
}

// forgetDamaged deletes the rows that were set aside before a day.
func (t *Table) forgetDamaged(first string) error {
	return t.eachDamaged(func(path string, file fs.DirEntry) error {
		about, err := file.Info()
		if err == nil && dayPrefix(about.ModTime()) < first {
			err = os.Remove(path)
		}
		return err
	})
}

// forgetAgents deletes what is known of agents whose last event came before a day.
func (t *Table) forgetAgents(first string) error {
	return t.db.Update(func(tx *bolt.Tx) error {
		agents, days := tx.Bucket(agentsBucket), tx.Bucket(daysBucket)
		var old [][]byte
		if err := agents.ForEach(func(name, _ []byte) error {
			prefix := append(bytes.Clone(name), 0)
			if last := lastWith(days, prefix); last != nil && string(last[len(prefix):]) < first {
				old = append(old, prefix)
			}
			return nil
		}); err != nil {
			return err
		}
		for _, prefix := range old {
			for _, b := range []*bolt.Bucket{days, tx.Bucket(numbersBucket)} {
				for key, _ := b.Cursor().Seek(prefix); bytes.HasPrefix(key, prefix); key, _ = b.Cursor().Seek(prefix) {
					if err := b.Delete(key); err != nil {
						return err
					}
				}
			}
			if err := agents.Delete(prefix[:len(prefix)-1]); err != nil {
				return err
			}
		}
		return nil
	})
}

// overwrite fills the free pages of the store with zeros, because they still have what was deleted.
func (t *Table) overwrite() error {
	const pagesAtOnce, perPage = 2000, 4
	name, zeros := []byte("zeros"), make([]byte, os.Getpagesize()/perPage-32)
	if err := t.db.Update(func(tx *bolt.Tx) error { _, err := tx.CreateBucketIfNotExists(name); return err }); err != nil {
		return err
	}
	stats := t.db.Stats()
	for left := stats.FreePageN + stats.PendingPageN; left > 0; left -= pagesAtOnce {
		if err := t.db.Update(func(tx *bolt.Tx) error {
			b := tx.Bucket(name)
			b.FillPercent = 1
			for range min(left, pagesAtOnce) * perPage {
				n, _ := b.NextSequence()
				if err := b.Put(binary.BigEndian.AppendUint64(nil, n), zeros); err != nil {
					return err
				}
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return t.db.Update(func(tx *bolt.Tx) error { return tx.DeleteBucket(name) })
}
