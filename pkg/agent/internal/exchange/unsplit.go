/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"maps"
	"sync"
)

// unsplitCounter counts the connections whose messages are not logged one by one, and tracks whether any is open. It is
// safe for concurrent use.
type unsplitCounter struct {
	// mu guards the fields below.
	mu       sync.Mutex
	byReason map[string]uint64
	// open is the number of counted connections that are still open. hadOpen is true if any of them was open since the
	// last call of takeHadOpen.
	open    int
	hadOpen bool
}

// record counts a connection whose messages are not logged one by one. Call it once for each connection and
// event.Unsplit* reason, whether or not the connection has events. Call onClose once the connection has closed.
func (c *unsplitCounter) record(reason string) (onClose func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byReason[reason]++
	c.open++
	c.hadOpen = true
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.open--
	}
}

func (c *unsplitCounter) counts() map[string]uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.byReason)
}

func (c *unsplitCounter) takeHadOpen() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	hadOpen := c.hadOpen
	c.hadOpen = c.open > 0
	return hadOpen
}
