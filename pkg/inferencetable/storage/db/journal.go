/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// The format versions of journal objects. Only a flushRecord that counts missing requests has the second, so that the
// servers of 0.5 keep working while the others are upgraded.
const (
	journalVersion         = 1
	missingRequestsVersion = 2
)

// journalHeader is part of the first JSON object in every journal object. All releases must keep it there, so that
// each release can tell another format from corruption.
type journalHeader struct {
	FormatVersion int `json:"format_version"`
}

var currentHeader = journalHeader{FormatVersion: journalVersion}

// formatError names a journal object that a build with another format has written. It matches table.ErrUnavailable.
type formatError struct {
	name    string
	version int
}

func (e *formatError) Error() string {
	remedy := "upgrade Sidenote to the release that wrote it, which must flush this table"
	if e.version < journalVersion {
		remedy = "the older build that wrote it must flush this table"
	}
	return fmt.Sprintf("%s/%s has format version %d, but this build reads only versions %d to %d: %s",
		objstore.JournalName, e.name, e.version, journalVersion, missingRequestsVersion, remedy)
}

func (*formatError) Unwrap() error {
	return table.ErrUnavailable
}

// journal is an [objstore.Journal] that refuses to read objects in another format. It is safe for concurrent use.
type journal struct {
	objstore.Journal
	// unreadable describes the last journal object that could not be read because of its format. It may be nil.
	unreadable atomic.Pointer[formatError]
}

// Get implements [objstore.Journal].
func (j *journal) Get(ctx context.Context, name string) ([]byte, error) {
	content, err := j.Journal.Get(ctx, name)
	if err != nil {
		return nil, err
	}
	// An object without a header is corrupt, which the caller reports. In a JSON array, the first element has the header.
	header := currentHeader
	_ = json.NewDecoder(bytes.NewReader(bytes.TrimPrefix(content, []byte("[")))).Decode(&header)
	if header.FormatVersion < journalVersion || header.FormatVersion > missingRequestsVersion {
		unreadable := &formatError{name: name, version: header.FormatVersion}
		j.unreadable.Store(unreadable)
		return nil, unreadable
	}
	return content, nil
}

// checkFormat fails, without I/O, while the journal is known to contain an object in another format. The server cannot
// flush then, so it must not acknowledge events.
func (j *journal) checkFormat() error {
	if unreadable := j.unreadable.Load(); unreadable != nil {
		return unreadable
	}
	return nil
}

// recheckFormat rereads the journal object, if any, whose format made this server refuse events.
// If that object has been deleted or is now readable, the server accepts events again.
func (j *journal) recheckFormat(ctx context.Context) error {
	unreadable := j.unreadable.Load()
	if unreadable == nil {
		return nil
	}
	if _, err := j.Get(ctx, unreadable.name); err != nil && !errors.Is(err, table.ErrNotFound) {
		return err
	}
	j.unreadable.CompareAndSwap(unreadable, nil)
	return nil
}

// getJSON decodes an object into value. It leaves value unchanged if the object does not exist.
func (j *journal) getJSON(ctx context.Context, name string, value any) error {
	content, err := j.Get(ctx, name)
	if errors.Is(err, table.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := json.Unmarshal(content, value); err != nil {
		return fmt.Errorf("%s/%s is corrupt: restore or delete it: %w", objstore.JournalName, name, err)
	}
	return nil
}

// putJSON stores a value, which must include currentHeader.
func (j *journal) putJSON(ctx context.Context, name string, value any) error {
	content, err := json.Marshal(value)
	if err == nil {
		err = j.Put(ctx, name, append(content, '\n'))
	}
	if err != nil {
		return fmt.Errorf("write %s to the journal: %w", name, err)
	}
	return nil
}

// deleteBefore deletes the objects with a prefix whose names sort before a given name.
func (j *journal) deleteBefore(ctx context.Context, prefix, before string) error {
	objects, err := j.List(ctx, prefix)
	if err != nil {
		return err
	}
	for _, object := range objects {
		if object.Name >= before {
			break
		}
		if err := j.Delete(ctx, object.Name); err != nil {
			return fmt.Errorf("delete %s from the journal: %w", object.Name, err)
		}
	}
	return nil
}
