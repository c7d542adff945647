/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// MaxHeaderBytes bounds the attributes of an event. The agent's have a quarter of it.
const MaxHeaderBytes = 32 << 10

const (
	// maxEventBytes bounds an event. One of 16 MiB has a third more where its body isn't JSON.
	maxEventBytes = 32 << 20
	// maxRoom bounds the events that arrive at a time, without the one that has room.last. Until it is on the disk, an
	// event takes five times its size in memory.
	maxRoom = 64 << 20
	// roomAtOnce is what an event takes of the room for its next bytes. Its first ones are free, so most events never
	// wait.
	roomAtOnce = 32 << 10
	// maxWait is how long an event waits for room.
	maxWait = 30 * time.Second
	// A sender may rest for maxRest in all, and a second longer for each leastASecond bytes.
	maxRest      = 10 * time.Second
	leastASecond = 1 << 20
)

var errNoRoom = errors.New("too many concurrent events: the receive buffer is full")

// room is the memory for events that arrive.
type room struct {
	taken atomic.Int64
	// last is held by an event that has room for all of it. So when each of many events has a part of the room, and
	// there is no more, they end one after the other.
	last sync.Mutex
}

// body reads the body of an event. It takes room for what comes, not for what was announced.
type body struct {
	from       io.Reader
	connection *http.ResponseController
	room       *room
	// free is how much may come until more room is needed.
	free, taken int
	hasLast     bool
	rest        time.Duration
}

func newBody(w http.ResponseWriter, r *http.Request, room *room) *body {
	return &body{
		from:       http.MaxBytesReader(w, r.Body, maxEventBytes),
		connection: http.NewResponseController(w), room: room, free: roomAtOnce, rest: maxRest,
	}
}

func (b *body) Read(p []byte) (int, error) {
	for start := time.Now(); b.free == 0 && !b.takeRoom(); time.Sleep(20 * time.Millisecond) {
		if time.Since(start) > maxWait {
			return 0, errNoRoom
		}
	}
	start := time.Now()
	_ = b.connection.SetReadDeadline(start.Add(b.rest)) // Without a connection nothing can rest.
	n, err := b.from.Read(p[:min(len(p), b.free)])
	b.free -= n
	b.rest += time.Duration(n)*time.Second/leastASecond - time.Since(start)
	return n, err
}

func (b *body) takeRoom() bool {
	if b.room.taken.Add(roomAtOnce) <= maxRoom {
		b.taken += roomAtOnce
		b.free = roomAtOnce
		return true
	}
	b.room.taken.Add(-roomAtOnce)
	if b.hasLast = b.room.last.TryLock(); b.hasLast {
		b.free = maxEventBytes
	}
	return b.hasLast
}

func (b *body) giveBack() {
	b.room.taken.Add(int64(-b.taken))
	if b.hasLast {
		b.room.last.Unlock()
	}
}

// checkAttributes checks an event in structured mode. The SDK takes a multiple of the memory for attributes that are
// no plain values, so they are as large as those in a header at most.
func checkAttributes(event []byte) error {
	decoder := json.NewDecoder(bytes.NewReader(event))
	if start, err := decoder.Token(); err != nil || start != json.Delim('{') {
		return errors.New("invalid event: must be a JSON object")
	}
	var value json.RawMessage
	for size := 0; decoder.More(); {
		name, err := decoder.Token()
		if err == nil {
			err = decoder.Decode(&value)
		}
		switch isText := err == nil && value[0] == '"'; {
		case err != nil:
			return err
		case name == "data", name == "data_base64" && isText:
			continue
		case name == "data_base64", value[0] == '{', value[0] == '[':
			return fmt.Errorf("attribute %.100q must be a string, number or boolean", name)
		}
		if size += len(name.(string)) + len(value); size > MaxHeaderBytes {
			return fmt.Errorf("the attributes exceed %d bytes", MaxHeaderBytes)
		}
	}
	return nil
}
