/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package outbox

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestFullLaneLeavesRoomForOthers(t *testing.T) {
	q := New[int](Limits{Weight: 3, LaneWeight: 2, Sends: 1, LaneSends: 1}, nil)
	for i, step := range []struct {
		lane string
		want error
	}{{"a", nil}, {"a", nil}, {"a", ErrFull}, {"b", nil}, {"c", ErrFull}} {
		if err := q.Add(step.lane, i, 1); !errors.Is(err, step.want) {
			t.Errorf("item %d: got %v, want %v", i, err, step.want)
		}
	}

	var order []int
	for batch := q.Take(time.Now()); batch != nil; batch = q.Take(time.Now()) {
		if q.Take(time.Now()) != nil {
			t.Error("got a second batch in flight")
		}
		order = append(order, batch.Items...)
		q.Finish(batch)
	}
	if want := []int{0, 3, 1}; !slices.Equal(order, want) || q.weight != 0 || len(q.lanes) != 0 {
		t.Errorf("got the order %v, the weight %d and %d lanes, want %v and nothing left", order, q.weight, len(q.lanes), want)
	}
}

func TestRejectedItemDoesNotBlockOthers(t *testing.T) {
	q := New[string](Limits{Weight: 9, LaneWeight: 9, Sends: 1, LaneSends: 1}, nil)
	if err := errors.Join(q.Add("a", "rejected", 1), q.Add("a", "next", 1)); err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	q.Retry(q.Take(now), now)
	if batch := q.Take(now.Add(minBackoff - 1)); batch != nil {
		t.Errorf("got %v during the pause", batch.Items)
	}
	if batch := q.Take(now.Add(minBackoff)); batch == nil || batch.Items[0] != "next" {
		t.Fatalf("got %v, want the next item", batch)
	}

	var dropped []string
	q.Discard(func(_, item string) { dropped = append(dropped, item) })
	if !slices.Equal(dropped, []string{"rejected"}) || q.Len() != 1 {
		t.Errorf("got %q dropped and %d pending, want only the item in flight to stay", dropped, q.Len())
	}
}

func TestCloseOffersEveryItemAndGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var offered atomic.Int64
		q := New(Limits{Weight: 9, LaneWeight: 9, Sends: 4, LaneSends: 2}, func(ctx context.Context, items []int) {
			offered.Add(int64(len(items)))
			<-ctx.Done()
		})
		for i := range 5 {
			if err := q.Add("a", i, 1); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		if offered.Load() != 2 {
			t.Errorf("got %d items in flight, want the lane's limit", offered.Load())
		}
		if q.Close() || offered.Load() != 5 || q.Len() != 0 {
			t.Errorf("got %d items offered and %d pending, want a timeout, 5 and 0", offered.Load(), q.Len())
		}
		if err := q.Add("a", 0, 1); !errors.Is(err, ErrClosed) {
			t.Errorf("got %v, want %v", err, ErrClosed)
		}
	})
}
