/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/waiting"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
)

const (
	// tombstonesName is the volume's copy of all tombstones, which is used after a start until the journal has been read.
	tombstonesName = "tombstones.json"
	// tombstonesDir is the journal's directory of tombstoneGroup objects. Each is named DAY/PROCESS.json, after the UTC
	// day on which its tombstones expire.
	tombstonesDir = "tombstones/"
	// maxTombstones is a limit per server. It keeps tombstones.json, which each erasure rewrites, to a few megabytes.
	maxTombstones     = 20_000
	tombstoneKeyBytes = 32
)

var errTooManyTombstones = errors.New("late events, because too many erasures apply to them already: " +
	"run erase again when earlier ones have expired")

// tombstoneGroup holds tombstones together with the key of their keyed hashes.
type tombstoneGroup struct {
	journalHeader
	Key        []byte                `json:"key"`
	Tombstones []rowfilter.Tombstone `json:"tombstones"`
}

// tombstoneStore keeps the tombstones of all servers' recent erasures, in memory, on the volume and in the journal. It
// is safe for concurrent use.
type tombstoneStore struct {
	options *Options
	journal *journal
	// process is a random ID in the names of the objects that this process writes.
	process string
	limit   int

	// mu guards groups and versions, and is held during I/O. Appends read only the field sets, and so never wait for mu.
	mu sync.Mutex
	// groups maps the names of the journal's objects to their content, and versions to the version that was applied.
	groups   map[string]tombstoneGroup
	versions map[string]string
	// sets holds the tombstones in effect, with one set for each hash key.
	sets atomic.Pointer[[]*rowfilter.TombstoneSet]
}

func newTombstoneStore(options *Options, journal *journal) *tombstoneStore {
	return &tombstoneStore{
		options:  options,
		journal:  journal,
		process:  rand.Text(),
		limit:    maxTombstones * options.Servers,
		groups:   make(map[string]tombstoneGroup),
		versions: make(map[string]string),
	}
}

func (s *tombstoneStore) path() string {
	return filepath.Join(s.options.Dir, tombstonesName)
}

// load reads the volume's copy of the tombstones. Call it before any other method.
func (s *tombstoneStore) load() error {
	encoded, err := os.ReadFile(s.path())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err == nil {
		if err := json.Unmarshal(encoded, &s.groups); err != nil {
			return fmt.Errorf("%s is corrupt: delete it, and the journal refills it: %w", s.path(), err)
		}
	}
	s.index()
	return nil
}

func (s *tombstoneStore) matches(x *table.Exchange) bool {
	return s.anySet(func(set *rowfilter.TombstoneSet) bool { return set.Matches(x) })
}

// matchesScore is [rowfilter.TombstoneSet.MatchesScore] for all tombstones.
func (s *tombstoneStore) matchesScore(entry *waiting.Entry, x *table.Exchange) bool {
	return s.anySet(func(set *rowfilter.TombstoneSet) bool { return set.MatchesScore(lateScore(entry), x) })
}

// matchesScoreOfAny is [rowfilter.TombstoneSet.MatchesScoreOfAny] for all tombstones.
func (s *tombstoneStore) matchesScoreOfAny(entry *waiting.Entry) bool {
	return s.anySet(func(set *rowfilter.TombstoneSet) bool { return set.MatchesScoreOfAny(lateScore(entry)) })
}

func (s *tombstoneStore) anySet(matches func(*rowfilter.TombstoneSet) bool) bool {
	return slices.ContainsFunc(*s.sets.Load(), matches)
}

func lateScore(e *waiting.Entry) rowfilter.LateScore {
	return rowfilter.LateScore{ID: e.Score.ID, EventTime: e.EventTime, Where: e.Where, Namespaces: e.Namespaces}
}

// importJournal reads the new tombstones of other processes. If there are any, it puts them into effect and calls apply.
func (s *tombstoneStore) importJournal(ctx context.Context, apply func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	objects, err := s.journal.List(ctx, tombstonesDir)
	if err != nil {
		return err
	}
	objects = slices.DeleteFunc(objects, func(object objstore.Object) bool {
		return s.versions[object.Name] == object.Version || path.Base(object.Name) == s.process+".json"
	})
	if len(objects) == 0 {
		return nil
	}

	for _, object := range objects {
		var group tombstoneGroup
		if err := s.journal.getJSON(ctx, object.Name, &group); err != nil {
			return err
		}
		s.groups[object.Name] = group
	}
	s.index()
	if err := errors.Join(apply(), s.save()); err != nil {
		return err
	}
	for _, object := range objects {
		s.versions[object.Name] = object.Version
	}
	return nil
}

// add durably stores the tombstones for an erasure. matcher.NeedsTombstone must be true.
func (s *tombstoneStore) add(ctx context.Context, matcher *rowfilter.Matcher, now time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	name := tombstonesDir + formatDay(now.Add(rowfilter.TombstoneLifetime)) + "/" + s.process + ".json"
	group := s.groups[name]
	if len(group.Key) == 0 {
		group.Key = s.chooseKey()
	}
	added, kept := matcher.NewTombstones(group.Key, now), slices.Clone(group.Tombstones)
	for _, tombstone := range added {
		kept = slices.DeleteFunc(kept, tombstone.Covers)
	}
	if covered := len(group.Tombstones) - len(kept); s.count()-covered+len(added) > s.limit {
		return errTooManyTombstones
	}
	group.Tombstones = append(kept, added...)

	group.journalHeader = currentHeader
	if err := s.journal.putJSON(ctx, name, group); err != nil {
		return err
	}
	s.groups[name] = group
	s.index()
	return s.save()
}

// chooseKey returns the newest hash key, or creates the first. Keys are reused, as each costs a hash per event.
func (s *tombstoneStore) chooseKey() []byte {
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(s.groups))) {
		if key := s.groups[name].Key; len(key) > 0 {
			return key
		}
	}
	key := make([]byte, tombstoneKeyBytes)
	_, _ = rand.Read(key) // rand.Read never fails.
	return key
}

func (s *tombstoneStore) count() (count int) {
	for _, group := range s.groups {
		count += len(group.Tombstones)
	}
	return count
}

// expire deletes the tombstones of all servers that have expired before a day, with their old versions.
func (s *tombstoneStore) expire(ctx context.Context, today time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	cutoff := tombstonesDir + formatDay(today)
	numGroups := len(s.groups)
	maps.DeleteFunc(s.groups, func(name string, _ tombstoneGroup) bool { return name < cutoff })
	maps.DeleteFunc(s.versions, func(name, _ string) bool { return name < cutoff })
	var saveErr error
	if len(s.groups) < numGroups {
		s.index()
		saveErr = s.save()
	}

	if err := s.journal.deleteBefore(ctx, tombstonesDir, cutoff); err != nil {
		return errors.Join(saveErr, err)
	}
	// A failed purge is only logged, because it is usually a missing permission. The next day's cleanup tries again.
	if err := s.journal.PurgeVersions(ctx, tombstonesDir); err != nil && !errors.Is(err, errors.ErrUnsupported) {
		s.options.Logger.Warn("old versions of tombstones remain in the bucket", zap.Error(err))
	}
	return saveErr
}

func (s *tombstoneStore) save() error {
	err := fsync.WriteFile(s.options.Syncer, s.path(), s.path()+".tmp", func(w io.Writer) error {
		return json.NewEncoder(w).Encode(s.groups)
	})
	if err != nil {
		return fmt.Errorf("save %s: %w", s.path(), err)
	}
	return nil
}

// index rebuilds the sets that incoming events are checked against, after the tombstones have changed.
func (s *tombstoneStore) index() {
	byKey := make(map[string][]rowfilter.Tombstone)
	for _, group := range s.groups {
		byKey[string(group.Key)] = append(byKey[string(group.Key)], group.Tombstones...)
	}
	var sets []*rowfilter.TombstoneSet
	for key, tombstones := range byKey {
		sets = append(sets, rowfilter.NewTombstoneSet([]byte(key), tombstones, s.options.TeamBy))
	}
	s.sets.Store(&sets)
}

// coverLateEvents makes an erasure by user or session apply to the events that have not arrived yet. It must be the
// erasure's first step. Otherwise an event could arrive after the search and before the tombstone.
func (s *tombstoneStore) coverLateEvents(
	ctx context.Context, matcher *rowfilter.Matcher, now time.Time,
) (isCovered bool, remains []string, err error) {
	if !matcher.NeedsTombstone() {
		return false, nil, nil
	}
	if err := checkPlausible(now); err != nil {
		return false, nil, err
	}
	err = s.add(ctx, matcher, now)
	if errors.Is(err, errTooManyTombstones) {
		return false, []string{err.Error()}, nil
	}
	return err == nil, nil, err
}
