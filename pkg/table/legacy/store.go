/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.uber.org/zap"
)

// The buckets of the store.
var (
	waitingBucket = []byte("waiting") // time of arrival -> half an exchange
	halvesBucket  = []byte("halves")  // key of an exchange -> its time of arrival in waiting
	filesBucket   = []byte("files")   // name of a file -> (time of an exchange -> the exchange)
	numbersBucket = []byte("numbers") // agent and block -> the events of the block's numbers
	daysBucket    = []byte("days")    // agent and day -> the numbers of the day
	agentsBucket  = []byte("agents")  // agent -> what it stands before, and its last report
	earlierBucket = []byte("earlier") // name of a file whose earlier versions are to be deleted -> nothing
	omittedBucket = []byte("omitted") // omittedKey of an event that was stored without its body -> time of its row
	tableBucket   = []byte("table")   // ownerKey -> the name of this table; lookedKey -> what the clock said last; modelsKey -> models
	recentPrefix  = []byte("recent ") // hour -> (id of an event that its number doesn't tell -> nothing)
)

var ownerKey, lookedKey, modelsKey = []byte("owner"), []byte("looked"), []byte("models")

// add does the work of Add in a transaction, which may be tried more than once.
func (t *Table) add(tx *bolt.Tx, a *arrival) error {
	isNew, err := t.note(tx, a)
	if err != nil || a.kind == report {
		return err
	}
	if !isNew {
		return t.backfillBody(tx, a)
	}
	waiting, halves := tx.Bucket(waitingBucket), tx.Bucket(halvesBucket)
	half := &a.exchange
	// A half that was damaged isn't there any more.
	if at := halves.Get(a.key[:]); at != nil && waiting.Get(at) != nil {
		other, err := whole(waiting.Get(at))
		if err != nil {
			_, err = t.setAside(waiting, at)
		} else {
			err = waiting.Delete(at)
		}
		if err := errors.Join(err, halves.Delete(a.key[:])); err != nil {
			return err
		}
		switch isRequest := a.kind == request; {
		case other == nil:
		case isRequest == (other.Failed == nil):
			// A client of KServe's logger gave two exchanges one id.
			if err := t.keep(tx, other); err != nil {
				return err
			}
		case isRequest:
			return t.keep(tx, join(half, other))
		default:
			return t.keep(tx, join(other, half))
		}
	}
	sequence, err := waiting.NextSequence()
	if err != nil {
		return err
	}
	value, err := encode(half)
	if err != nil {
		return err
	}
	at := keyOf(MicrosOf(a.came), sequence)
	return errors.Join(waiting.Put(at, value), halves.Put(a.key[:], at), indexOmittedBodies(tx, half))
}

// keep makes a row of an exchange: in the file that its day and service have now, or a new one.
func (t *Table) keep(tx *bolt.Tx, x *Exchange) error {
	t.mask.redactInputRepeats(x)
	files := tx.Bucket(filesBucket)
	prefix := filePrefix(x, t.TeamBy)
	name := lastWith(files, []byte(prefix))
	// A file may be older than TeamBy, and have all teams.
	if name == nil || bytes.Count(name[len(prefix):], []byte(".")) > 1 || files.Bucket(name).Sequence() >= uint64(t.FileBytes) {
		name = []byte(newName(prefix))
	}
	file, err := files.CreateBucketIfNotExists(name)
	if err != nil {
		return err
	}
	value, err := encode(x)
	if err != nil {
		return err
	}
	if t.backend != nil {
		tx.OnCommit(func() { t.backend.take(x) })
	}
	// Its sequence counts the bytes of its rows.
	bytes := file.Sequence() + uint64(len(value))
	return errors.Join(file.SetSequence(bytes), file.Put(keyOf(x.Time, bytes), value), indexOmittedBodies(tx, x))
}

// expire makes rows of the halves that came before one time or after another: if the clock was wrong for a moment,
// what came then would wait for ever.
func (t *Table) expire(before, after time.Time) error {
	const atOnce = 1000
	for more := true; more; {
		err := t.db.Update(func(tx *bolt.Tx) error {
			waiting, halves := tx.Bucket(waitingBucket), tx.Bucket(halvesBucket)
			for range atOnce {
				at, value := waiting.Cursor().First()
				if bytes.Compare(at, keyOf(MicrosOf(before)+1, 0)) >= 0 {
					at, value = waiting.Cursor().Last()
					more = bytes.Compare(at, keyOf(MicrosOf(after), 0)) > 0
				}
				if more = more && at != nil; !more {
					return nil
				}
				half, err := whole(value)
				if err != nil {
					if _, err := t.setAside(waiting, at); err != nil {
						return err
					}
					continue
				}
				key := half.key()
				if err := errors.Join(t.keep(tx, half), waiting.Delete(at), halves.Delete(key[:])); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// note notes that an event came, and reports whether it came for the first time.
func (t *Table) note(tx *bolt.Tx, a *arrival) (isNew bool, err error) {
	from, conflicts := a.exchange.Agent, false
	if from != "" {
		isNew, conflicts, err = setNumber(tx.Bucket(numbersBucket), a)
		if err != nil || !isNew && !conflicts {
			return false, err
		}
	} else {
		// KServe's logger doesn't number its events.
		from = a.exchange.Namespace + "/" + a.exchange.Service
	}
	if !isNew {
		// A Broker may send one again for some time.
		current := recentAt(a.came)
		for _, name := range [][]byte{current, recentAt(a.came.Add(-time.Hour))} {
			if recent := tx.Bucket(name); recent != nil && recent.Get(a.id[:]) != nil {
				return false, nil
			}
		}
		recent, err := tx.CreateBucketIfNotExists(current)
		if err != nil {
			return false, err
		}
		if err := recent.Put(a.id[:], []byte{}); err != nil {
			return false, err
		}
	}
	return true, noteAgent(tx, a, from, conflicts)
}

// forget deletes the ids of events that came hours before a time.
func (t *Table) forget(now time.Time) error {
	last := recentAt(now.Add(-time.Hour))
	return t.db.Update(func(tx *bolt.Tx) error {
		for name, _ := tx.Cursor().Seek(recentPrefix); bytes.HasPrefix(name, recentPrefix) && bytes.Compare(name, last) < 0; name, _ = tx.Cursor().Seek(recentPrefix) {
			if err := tx.DeleteBucket(name); err != nil {
				return err
			}
		}
		return nil
	})
}

// recentAt names the bucket for the ids of an hour.
func recentAt(t time.Time) []byte {
	return t.UTC().AppendFormat(bytes.Clone(recentPrefix), "2006-01-02T15")
}

// lastWith returns the last key with a prefix, or nil.
func lastWith(b *bolt.Bucket, prefix []byte) []byte {
	cursor := b.Cursor()
	key, _ := cursor.Seek(append(bytes.Clone(prefix), 0xff))
	if key == nil {
		key, _ = cursor.Last()
	} else {
		key, _ = cursor.Prev()
	}
	if !bytes.HasPrefix(key, prefix) {
		return nil
	}
	return key
}

// keyOf returns a key that sorts by a time. The sequence tells apart what has the same time.
func keyOf(at Micros, sequence uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(max(at, 0))), sequence)
}

// whole returns an exchange of the store with its bodies.
func whole(value []byte) (*Exchange, error) {
	x, read, err := decode(value)
	if err == nil {
		err = read()
	}
	if err != nil {
		return nil, err
	}
	return x, nil
}

var errDamaged = errors.New("corrupt data")

// setAside moves a row that can't be read from the store to a file of its own, so that it stops no others. It returns the
// name of the file.
func (t *Table) setAside(from *bolt.Bucket, key []byte) (path string, err error) {
	folder, value := filepath.Join(t.Dir, damagedFolder), from.Get(key)
	name := hashOf(string(value))
	path = filepath.Join(folder, hex.EncodeToString(name[:]))
	if value == nil { // Somebody else did it.
		return path, nil
	}
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return path, err
	}
	t.Logger.Error("quarantined a corrupt row", zap.String("file", path))
	return path, errors.Join(os.WriteFile(path, value, 0o600), from.Delete(bytes.Clone(key)))
}

// setRowAside is setAside for a row of a file that isn't finished, or without a name for half an exchange that waits.
func (t *Table) setRowAside(file string, key []byte) (path string, err error) {
	if t.ReadOnly {
		return t.db.Path(), nil
	}
	return path, t.db.Update(func(tx *bolt.Tx) error {
		b := tx.Bucket(waitingBucket)
		if file != "" {
			b = tx.Bucket(filesBucket).Bucket([]byte(file))
		}
		if b != nil {
			path, err = t.setAside(b, key)
		}
		return err
	})
}

// damagedFolder has the rows that were set aside.
const damagedFolder = "damaged"

// eachDamaged calls a function with each row that was set aside.
func (t *Table) eachDamaged(use func(path string, file fs.DirEntry) error) error {
	folder := filepath.Join(t.Dir, damagedFolder)
	files, err := os.ReadDir(folder)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, file := range files {
		err = errors.Join(err, use(filepath.Join(folder, file.Name()), file))
	}
	return err
}

// damaged gives an error for each row that was set aside.
func (t *Table) damaged(yield func(*Exchange, error) bool) {
	goOn := true
	if err := t.eachDamaged(func(path string, _ fs.DirEntry) error {
		goOn = goOn && yield(nil, &Unreadable{path, errDamaged})
		return nil
	}); err != nil && goOn {
		yield(nil, err)
	}
}
