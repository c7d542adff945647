/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	checkpointName = "checkpoint.db"
	// lockTimeout lets a process that is exiting release the directory.
	lockTimeout = time.Second

	// maxOverlayBytes is the estimated memory at which the overlay forces a checkpoint.
	maxOverlayBytes = 16 << 20
	// overlayEntryBytes estimates what an entry of a map takes.
	overlayEntryBytes = 64

	// Sequence numbers are stored in pages. Each has a fingerprint of its event's ID, or zeros if none has arrived.
	pageLength       = 128
	fingerprintBytes = 4
)

// The buckets of the checkpoint. Integers are big-endian, so that keys sort by them.
var (
	metaBucket     = []byte("meta")     // versionKey, lastSegmentKey -> integer
	sendersBucket  = []byte("senders")  // sender -> senderHistory as JSON
	pagesBucket    = []byte("pages")    // sender, sequence number / pageLength -> page
	recentBucket   = []byte("recent")   // window of arrival, event ID -> nothing
	omittedBucket  = []byte("omitted")  // omittedKey -> time of the event
	orphansBucket  = []byte("orphans")  // orphanKey -> time of the erased event
	lostBucket     = []byte("lost")     // joinKey, or the digest of a position in the log -> lostRow as JSON
	importedBucket = []byte("imported") // name of imported receipts -> nothing

	versionKey     = []byte("version")
	lastSegmentKey = []byte("last_segment")
)

// receipt is what the ledger learns from an event. It has no personal data.
type receipt struct {
	// eventID is confined to the tenant of the event.
	eventID table.Digest
	// sender identifies an agent process, or all senders of a service that do not number their events.
	sender     table.Digest
	namespace  string
	service    string
	sequence   uint64
	sentAt     table.Timestamp
	receivedAt table.Timestamp

	isReport bool
	isFinal  bool
	// isUnsplit means that the event tells of a connection whose messages were not logged one by one.
	isUnsplit bool
	// isConflict means that another event had the same sequence number before.
	isConflict bool
	// lacksBody means that another copy of the event may still bring its body, and isLateCopy that this is that copy.
	lacksBody  bool
	isLateCopy bool
	// bodyLoss is why the event has lost its body, or empty. A late copy has the loss that it has repaired, if any.
	bodyLoss table.LossReason
	// shedEvents is table.Event.ShedEvents.
	shedEvents uint64
	// requestsWhileOff is table.Event.RequestsWhileOff.
	requestsWhileOff uint64
	// isCorrupt means that the receipt is from a corrupt record. It is not stored.
	isCorrupt bool
	// isImported means that the receipt is from the journal. It is not stored.
	isImported bool
}

// eventIdentity is equal for the copies of an event.
type eventIdentity struct {
	sender   table.Digest
	sequence uint64
	id       table.Digest
}

// identity has only the start of a numbered event's ID, as the pages do.
func (r *receipt) identity() eventIdentity {
	identity := eventIdentity{sender: r.sender, sequence: r.sequence, id: r.eventID}
	if r.sequence != 0 {
		clear(identity.id[fingerprintBytes:])
	}
	return identity
}

func newReceipt(tenant table.Digest, event *table.Event) *receipt {
	x := &event.Exchange
	r := &receipt{
		eventID:    table.NewDigest(string(tenant[:]), string(event.ID[:])),
		namespace:  x.Namespace,
		service:    x.Service,
		sequence:   event.Sequence,
		sentAt:     table.NewTimestamp(event.Time),
		receivedAt: table.NewTimestamp(event.ReceivedAt),
		isReport:   event.Kind == table.KindReport,
		isFinal:    event.IsFinal,
		isUnsplit:  event.ReportsUnsplit || x.Unsplit != "",
		lacksBody:  lacksRequestBody(x) || lacksResponseBody(x),
		bodyLoss:   table.BodyLoss(cmp.Or(x.RequestOmitted, x.ResponseOmitted)),
		shedEvents: event.ShedEvents,

		requestsWhileOff: event.RequestsWhileOff,
	}
	if event.HasScopedID {
		r.eventID = event.ID
	}
	if event.Sequence == 0 {
		r.sender = table.NewDigest("service", x.Namespace, x.Service)
	} else {
		// One agent numbers the events of all its teams, so the team is no part of this key.
		r.sender = table.NewDigest("agent", x.Namespace, x.Agent)
	}
	return r
}

type fingerprint [fingerprintBytes]byte

// corruptFingerprint stands for an event that has arrived, but whose record is corrupt.
var corruptFingerprint = fingerprint{2}

// fingerprint is never zero.
func (r *receipt) fingerprint() fingerprint {
	if r.isCorrupt {
		return corruptFingerprint
	}
	if prefix := fingerprint(r.eventID[:]); prefix != (fingerprint{}) && prefix != corruptFingerprint {
		return prefix
	}
	return fingerprint{1}
}

// omittedKey identifies an event that was stored without its body.
func (r *receipt) omittedKey(joinKey table.Digest) table.Digest {
	sequence := binary.BigEndian.AppendUint64(nil, r.sequence)
	return table.NewDigest(string(slices.Concat(r.sender[:], r.eventID[:], joinKey[:], sequence)))
}

type page [pageLength * fingerprintBytes]byte

func (p *page) at(sequence uint64) *fingerprint {
	return (*fingerprint)(p[sequence%pageLength*fingerprintBytes:])
}

func pageKey(sender table.Digest, number uint64) []byte {
	return binary.BigEndian.AppendUint64(sender[:], number)
}

// recentKey identifies an event that its sequence number does not identify, by the window in which it arrived.
type recentKey [8 + len(table.Digest{})]byte

func (l *ledger) recentKey(receivedAt time.Time, eventID table.Digest) recentKey {
	window := max(receivedAt.Unix(), 0) / int64(l.window/time.Second)
	return recentKey(append(binary.BigEndian.AppendUint64(nil, uint64(window)), eventID[:]...))
}

// ledger knows which events have arrived. It consists of a checkpoint on disk, and an overlay in memory that has the
// receipts of all later segments. Head.mu guards it.
type ledger struct {
	db *bolt.DB
	// window is Options.DuplicateWindow.
	window time.Duration
	// lastSegment is the number of the last segment that the checkpoint includes.
	lastSegment uint64
	fileBytes   int64

	senders map[table.Digest]*senderOverlay
	recent  map[recentKey]struct{}
	// omitted and orphans have hasArrived for a key that is to be deleted.
	omitted      map[table.Digest]table.Timestamp
	orphans      map[table.Digest]table.Timestamp
	overlayBytes int

	// lost has the lost rows that the checkpoint may lack. It is no part of the overlay, which a replay rebuilds.
	lost map[table.Digest]lostRow
}

const hasArrived table.Timestamp = -1

// senderOverlay replaces a sender's history, and some of its pages.
type senderOverlay struct {
	history senderHistory
	pages   map[uint64]*page
}

const checkpointRemedy = "if it is corrupt, delete it, which loses no rows, and the journal refills it"

// openLedger also locks the directory.
func openLedger(options *Options) (*ledger, error) {
	l := &ledger{window: options.DuplicateWindow, lost: make(map[table.Digest]lostRow)}
	l.resetOverlay()
	// bbolt syncs by itself, because it must order the writes within a transaction.
	_, skipsSync := options.Syncer.(fsync.None)

	var err error
	l.db, err = bolt.Open(filepath.Join(options.Dir, checkpointName), 0o600, &bolt.Options{
		Timeout:      lockTimeout,
		FreelistType: bolt.FreelistMapType,
		NoSync:       skipsSync,
		NoGrowSync:   skipsSync,
	})
	if errors.Is(err, bolterrors.ErrTimeout) {
		return nil, ErrLocked
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w (%s)", checkpointName, err, checkpointRemedy)
	}
	if err := l.update(l.initialize); err != nil {
		return nil, errors.Join(err, l.close())
	}
	return l, nil
}

func (l *ledger) initialize(tx *bolt.Tx) error {
	buckets := [][]byte{
		metaBucket, sendersBucket, pagesBucket, recentBucket, omittedBucket, orphansBucket, lostBucket, importedBucket,
	}
	for _, name := range buckets {
		if _, err := tx.CreateBucketIfNotExists(name); err != nil {
			return err
		}
	}
	meta := tx.Bucket(metaBucket)
	if version := decodeUint(meta.Get(versionKey)); version > FormatVersion {
		return newerFormatError(version)
	}
	l.lastSegment = decodeUint(meta.Get(lastSegmentKey))
	return meta.Put(versionKey, encodeUint(FormatVersion))
}

func encodeUint(value uint64) []byte {
	return binary.BigEndian.AppendUint64(nil, value)
}

// decodeUint returns 0 for a missing value.
func decodeUint(encoded []byte) uint64 {
	if len(encoded) != 8 {
		return 0
	}
	return binary.BigEndian.Uint64(encoded)
}

func (l *ledger) close() error {
	return l.db.Close()
}

func (l *ledger) update(change func(*bolt.Tx) error) error {
	if err := l.db.Update(change); err != nil {
		return fmt.Errorf("update %s: %w", checkpointName, err)
	}
	if info, err := os.Stat(l.db.Path()); err == nil {
		l.fileBytes = info.Size()
	}
	return nil
}

// get returns a copy of a value in the checkpoint, or nil.
func (l *ledger) get(bucket, key []byte) (value []byte, err error) {
	err = l.db.View(func(tx *bolt.Tx) error {
		value = bytes.Clone(tx.Bucket(bucket).Get(key))
		return nil
	})
	return value, err
}

func (l *ledger) resetOverlay() {
	l.senders = make(map[table.Digest]*senderOverlay)
	l.recent = make(map[recentKey]struct{})
	l.omitted = make(map[table.Digest]table.Timestamp)
	l.orphans = make(map[table.Digest]table.Timestamp)
	l.overlayBytes = 0
}

func (l *ledger) isOverlayFull() bool {
	return l.overlayBytes >= maxOverlayBytes
}

// arrivalStatus says whether an event has arrived before.
type arrivalStatus int

const (
	statusNew arrivalStatus = iota
	statusDuplicate
	// statusConflict is a new event that has the sequence number of another.
	statusConflict
)

// classify changes nothing.
func (l *ledger) classify(r *receipt) (arrivalStatus, error) {
	return l.classifyWith(r, l.page)
}

// classifyWith gets its page from a function that can cache the results of ledger.page.
func (l *ledger) classifyWith(r *receipt, readPage func(table.Digest, uint64) (*page, error)) (arrivalStatus, error) {
	status := statusNew
	if r.sequence != 0 {
		p, err := readPage(r.sender, r.sequence/pageLength)
		if err != nil {
			return 0, err
		}
		switch *p.at(r.sequence) {
		case fingerprint{}, corruptFingerprint:
			return statusNew, nil
		case r.fingerprint():
			return statusDuplicate, nil
		}
		status = statusConflict
	}

	receivedAt := r.receivedAt.Time()
	// A concurrent delivery can be stamped with the next window, and yet be stored first.
	for _, shift := range []time.Duration{0, -l.window, l.window} {
		key := l.recentKey(receivedAt.Add(shift), r.eventID)
		if _, exists := l.recent[key]; exists {
			return statusDuplicate, nil
		}
		if value, err := l.get(recentBucket, key[:]); err != nil || value != nil {
			return statusDuplicate, err
		}
	}
	return status, nil
}

// awaitsBody reports whether a duplicate's original was stored without its body, and no copy has brought it yet. If so,
// it returns the time of the original.
func (l *ledger) awaitsBody(r *receipt, joinKey table.Digest) (sentAt table.Timestamp, isAwaited bool, err error) {
	key := r.omittedKey(joinKey)
	if sentAt, exists := l.omitted[key]; exists {
		return sentAt, sentAt != hasArrived, nil
	}
	value, err := l.get(omittedBucket, key[:])
	return table.Timestamp(decodeUint(value)), value != nil, err
}

// page returns the overlay's page, or else a copy of the checkpoint's.
func (l *ledger) page(sender table.Digest, number uint64) (*page, error) {
	if overlay := l.senders[sender]; overlay != nil && overlay.pages[number] != nil {
		return overlay.pages[number], nil
	}
	stored, err := l.get(pagesBucket, pageKey(sender, number))
	p := new(page)
	copy(p[:], stored)
	return p, err
}

// add records a receipt in the overlay.
func (l *ledger) add(r *receipt, joinKey table.Digest) error {
	overlay, err := l.senderOverlay(r)
	if err != nil {
		return err
	}
	days := len(overlay.history.Days)
	overlay.history.add(r)
	l.overlayBytes += (len(overlay.history.Days) - days) * overlayEntryBytes
	if r.isLateCopy {
		l.omitted[r.omittedKey(joinKey)] = hasArrived
		l.overlayBytes += overlayEntryBytes
		return nil
	}
	if r.lacksBody && !r.isConflict {
		l.omitted[r.omittedKey(joinKey)] = max(r.sentAt, 0)
		l.overlayBytes += overlayEntryBytes
	}
	if r.sequence == 0 || r.isConflict {
		l.recent[l.recentKey(r.receivedAt.Time(), r.eventID)] = struct{}{}
		l.overlayBytes += overlayEntryBytes
		return nil
	}

	number := r.sequence / pageLength
	if overlay.pages[number] == nil {
		if overlay.pages[number], err = l.page(r.sender, number); err != nil {
			return err
		}
		l.overlayBytes += overlayEntryBytes + len(page{})
	}
	*overlay.pages[number].at(r.sequence) = r.fingerprint()
	return nil
}

// senderOverlay copies the history of a receipt's sender to the overlay, unless it is there.
func (l *ledger) senderOverlay(r *receipt) (*senderOverlay, error) {
	if overlay, exists := l.senders[r.sender]; exists {
		return overlay, nil
	}
	overlay := &senderOverlay{
		history: senderHistory{
			// The strings of a receipt can share memory with all that was decoded with it.
			Namespace: strings.Clone(r.namespace), Service: strings.Clone(r.service), IsUnnumbered: r.sequence == 0,
		},
		pages: make(map[uint64]*page),
	}
	stored, err := l.get(sendersBucket, r.sender[:])
	if err == nil && stored != nil {
		overlay.history, err = decodeHistory(stored)
	}
	if err != nil {
		return nil, err
	}
	l.senders[r.sender] = overlay
	l.overlayBytes += (4+len(overlay.history.Days))*overlayEntryBytes + len(r.namespace) + len(r.service)
	return overlay, nil
}

func decodeHistory(encoded []byte) (history senderHistory, err error) {
	if err := json.Unmarshal(encoded, &history); err != nil || len(history.Days) == 0 {
		return senderHistory{}, fmt.Errorf("the history of an agent in %s: %w (%s)",
			checkpointName, errCorrupt, checkpointRemedy)
	}
	return history, nil
}

// checkpoint moves the overlay to the disk. It must have the receipts of all segments up to lastSegment, and no others.
func (l *ledger) checkpoint(lastSegment uint64) error {
	if lastSegment <= l.lastSegment {
		return nil
	}
	err := l.update(func(tx *bolt.Tx) error {
		return errors.Join(l.storeOverlay(tx), tx.Bucket(metaBucket).Put(lastSegmentKey, encodeUint(lastSegment)))
	})
	if err != nil {
		return err
	}
	l.lastSegment = lastSegment
	l.resetOverlay()
	return nil
}

// The store functions insert in the order of keys. In any other order, a bbolt transaction takes quadratic time.

func (l *ledger) storeOverlay(tx *bolt.Tx) error {
	return errors.Join(
		l.storeSenders(tx),
		l.storeRecent(tx.Bucket(recentBucket)),
		storeTimes(tx.Bucket(omittedBucket), l.omitted),
		storeTimes(tx.Bucket(orphansBucket), l.orphans),
	)
}

func (l *ledger) storeSenders(tx *bolt.Tx) error {
	pages := tx.Bucket(pagesBucket)
	pages.FillPercent = 0.9 // A new page usually sorts after its sender's other pages.
	for _, sender := range slices.SortedFunc(maps.Keys(l.senders), compareDigests) {
		overlay := l.senders[sender]
		history, err := json.Marshal(overlay.history)
		if err != nil {
			return err
		}
		if err := tx.Bucket(sendersBucket).Put(sender[:], history); err != nil {
			return err
		}
		for _, number := range slices.Sorted(maps.Keys(overlay.pages)) {
			if err := pages.Put(pageKey(sender, number), overlay.pages[number][:]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *ledger) storeRecent(bucket *bolt.Bucket) error {
	compare := func(a, b recentKey) int { return bytes.Compare(a[:], b[:]) }
	for _, key := range slices.SortedFunc(maps.Keys(l.recent), compare) {
		if err := bucket.Put(key[:], []byte{}); err != nil {
			return err
		}
	}
	return nil
}

// storeTimes deletes the keys whose time is hasArrived.
func storeTimes(bucket *bolt.Bucket, times map[table.Digest]table.Timestamp) (err error) {
	for _, key := range slices.SortedFunc(maps.Keys(times), compareDigests) {
		if times[key] == hasArrived {
			err = bucket.Delete(key[:])
		} else {
			err = bucket.Put(key[:], encodeUint(uint64(times[key])))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func compareDigests(a, b table.Digest) int {
	return bytes.Compare(a[:], b[:])
}
