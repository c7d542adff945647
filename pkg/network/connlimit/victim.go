/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package connlimit

import "time"

// gracePeriod is how long a connection can be idle, or busy with one request, before it counts as stalled.
const gracePeriod = 10 * time.Second

// chooseVictim returns the connection to close. conns includes the newcomer, which is the last resort. The order is:
//
//  1. connections that have been idle for the grace period;
//  2. connections from the source with the most connections;
//  3. idle ones before busy ones;
//  4. the one that has been in its state the longest.
func chooseVictim(conns []*conn, newcomer *conn, now time.Time) *conn {
	stalledSince := now.Add(-gracePeriod)
	victim := newcomer
	for _, c := range conns {
		if c == newcomer || !c.yieldsTo(newcomer, stalledSince) {
			continue
		}
		if victim == newcomer || c.goesBefore(victim, stalledSince) {
			victim = c
		}
	}
	return victim
}

// yieldsTo reports whether c may be closed for the newcomer.
func (c *conn) yieldsTo(newcomer *conn, stalledSince time.Time) bool {
	switch {
	case c.isAbandoned(stalledSince), c.source.open > newcomer.source.open:
		return true
	case c.source.open == newcomer.source.open:
		// Both client addresses have equally many connections, so evict c only if it is idle or stalled. If active
		// connections were evicted too, no request would finish under overload.
		return !c.isBusy || !c.since.After(stalledSince)
	default:
		return false
	}
}

func (c *conn) goesBefore(other *conn, stalledSince time.Time) bool {
	switch {
	case c.isAbandoned(stalledSince) != other.isAbandoned(stalledSince):
		return c.isAbandoned(stalledSince)
	case c.source.open != other.source.open:
		return c.source.open > other.source.open
	case c.isBusy != other.isBusy:
		return other.isBusy
	default:
		return c.since.Before(other.since)
	}
}

func (c *conn) isAbandoned(stalledSince time.Time) bool {
	return !c.isBusy && !c.since.After(stalledSince)
}
