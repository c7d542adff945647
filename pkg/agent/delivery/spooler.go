/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/spool"
)

// restsFor is how long a disk that failed is left alone.
const restsFor = 5 * time.Second

// disk moves events between a Sender and its spool. A disk that hangs holds nobody but its own goroutine.
type disk struct {
	sender    *Sender
	directory string
	limit     int64
	spool     *spool.Spool
	restUntil time.Time
}

// run works until the core is closed, and then writes what still waits. A nil disk does nothing.
func (d *disk) run(closed <-chan struct{}) {
	if d == nil {
		return
	}
	ticker := time.NewTicker(looksEvery)
	defer ticker.Stop()
	for {
		d.sender.guard(d.step)
		select {
		case <-ticker.C:
		case <-closed:
			d.restUntil = time.Time{}
			d.sender.guard(d.step)
			return
		}
	}
}

func (d *disk) step() {
	if time.Now().Before(d.restUntil) {
		return
	}
	if d.spool == nil {
		var err error
		if d.spool, err = spool.Open(d.directory, d.limit); err != nil {
			d.failed(err)
			return
		}
	}
	var over []*spool.Segment
	d.sender.locked(func(time.Time) { over, d.sender.core.over = d.sender.core.over, nil })
	for _, file := range over {
		d.spool.Ack(file)
	}
	d.sender.locked(func(time.Time) { d.sender.core.readDisk(d.spool.Stats()) })
	for d.write() {
	}
	for d.read() {
	}
}

func (d *disk) failed(err error) {
	d.restUntil = time.Now().Add(restsFor)
	d.sender.log.Warn("the spool's disk fails: events wait in memory", zap.Error(err))
	d.sender.locked(func(time.Time) { d.sender.core.counts.SpoolErrors++ })
}

// write writes a file of events that are to be on the disk, and reports whether there may be more.
func (d *disk) write() (more bool) {
	var items []*item
	budget := d.sender.budget
	d.sender.locked(func(now time.Time) {
		items = d.sender.core.spill(now, budget.Used() > budget.Limit()/2, budget.Limit()/32)
	})
	if len(items) == 0 {
		return false
	}
	records := make([]spool.Record, 0, len(items))
	for _, i := range items {
		records = append(records, spool.Record{Sequence: i.number, Event: i.event})
	}
	err := errors.New("a panic")
	d.sender.guard(func() { err = d.spool.Write(records) })
	if err != nil {
		d.failed(err)
	}
	d.sender.locked(func(time.Time) { d.sender.core.written(items, err == nil, d.spool.Stats()) })
	return err == nil
}

// read reads a file of events back if there is room for it, and reports whether there may be more.
func (d *disk) read() (more bool) {
	hungry := false
	d.sender.locked(func(time.Time) { hungry = d.sender.core.hungry(d.sender.budget.Limit() / 8) })
	if !hungry {
		return false
	}
	file, bytes := d.spool.Next()
	if file == nil {
		return false
	}
	if bytes > d.sender.budget.Limit() {
		// The file is damaged, or a process with more memory wrote it. It would block all older files.
		d.spool.Drop(file)
		return true
	}
	held := d.sender.budget.Reserve(bytes)
	if held == nil {
		return false
	}
	defer held.Release() // They hold less, and none if they are damaged.
	records := d.spool.Read(file)
	d.sender.locked(func(now time.Time) {
		d.sender.core.readDisk(d.spool.Stats())
		for _, r := range records {
			d.sender.core.readBack(&item{number: r.Sequence, event: r.Event, held: held.Split(r.Bytes()), since: now, file: file})
		}
		d.sender.begin(now)
	})
	return true
}
