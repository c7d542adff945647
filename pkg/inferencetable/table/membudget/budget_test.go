/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package membudget_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

const (
	mib         = 1 << 20
	budgetBytes = 400 * mib
	// A reader begins with 16 MiB.
	readBaseMiB = 16
)

// request runs the steps of a script for one lease.
type request struct {
	ctx   context.Context
	lease *membudget.Lease
	state atomic.Value
}

func (r *request) reserve(mebibytes int64) {
	r.state.Store("waiting")
	go func() {
		if r.lease == nil {
			membudget.Throttle(r.ctx, mebibytes*mib)
			r.state.Store("running")
			return
		}
		switch err := membudget.Reserve(r.ctx, mebibytes*mib); {
		case err == nil:
			r.state.Store("running")
		case errors.Is(err, table.ErrBusy):
			r.lease.Close()
			r.state.Store("refused")
		}
	}()
}

// Each line of a script is "NAME +MIB STATE" for a reservation, "NAME is STATE", "NAME ends", "NAME announces MIB", or
// "after DURATION". A name is its kind (r or i), its team and a number, or else f and a number for a flush.
func TestRules(t *testing.T) {
	for name, script := range map[string]string{
		"a team gets half, and one request more": `
			ia1 +100 running
			ia2 +100 running
			ia3 +100 running
			ia4 +1 waiting
			ib1 +50 running
			ia3 ends
			ia1 ends
			ia4 is running`,
		"greedy teams leave something for another": `
			ia1 +200 running
			ia2 +150 running
			ib1 +25 running
			ib2 +1 waiting
			ic1 +12 running`,
		"readers leave the reserve": `
			ra1 +234 running
			rb1 +9 running
			rc1 +0 waiting
			ia1 +60 running`,
		"a huge request runs alone": `
			ra1 +0 running
			rb1 +9000 waiting
			ra1 ends
			rb1 is running
			rb1 +9000 running`,
		"small requests do not overtake a large one of their team": `
			ia1 +100 running
			ia2 +300 waiting
			ia3 +1 waiting
			ib1 +1 running
			ia1 +1 running
			ia1 ends
			ia2 is running`,
		"a deadlock costs the greediest team its latest request": `
			ia1 +90 running
			ia2 +90 running
			ib1 +100 running
			ia1 +150 waiting
			ia2 +150 waiting
			ib1 +150 waiting
			ia2 is refused
			ia1 is running
			ia1 ends
			ib1 is running`,
		"a deadlock spares the oldest event": `
			ra1 +10 running
			ia1 +200 running
			ib1 +30 running
			ra1 +200 waiting
			ib1 +200 waiting
			ia1 +150 running
			ra1 is refused
			ib1 is refused`,
		"new readers make room for an event": `
			ra1 +200 running
			ia1 +200 waiting
			rb1 +0 waiting
			ra1 ends
			ia1 is running
			rb1 is running`,
		"large events of many teams leave an eighth": `
			ia1 announces 31
			ib1 announces 31
			ia1 +340 running
			ib1 +20 waiting
			ic1 +20 running`,
		"events that take turns do not starve a flush": `
			ia1 +200 running
			id1 +20 running
			f1 +9000 waiting
			ib1 +100 waiting
			ia1 ends
			f1 is running
			ic1 +10 running`,
		"a flush that waits for a reader, a flush or a large event stops no small event": `
			ra1 +50 running
			f1 +60 running
			ib1 announces 31
			ib1 +60 running
			f2 +9000 waiting
			ia1 +10 running`,
		"waiting ends": `
			ia1 +350 running
			ia2 +1 waiting
			after 29s
			ia2 is waiting
			after 1s
			ia2 is refused`,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runScript(t, script) })
		})
	}
}

func runScript(t *testing.T, script string) {
	budget := membudget.New(budgetBytes, nil)
	kinds := map[byte]membudget.Kind{'r': membudget.Read, 'i': membudget.Ingest}
	requests := make(map[string]*request)
	for line := range strings.Lines(strings.TrimSpace(script)) {
		words := strings.Fields(line)
		name := words[0]
		if name == "after" {
			duration, _ := time.ParseDuration(words[1])
			<-time.After(duration)
			synctest.Wait()
			continue
		}
		r := requests[name]
		if r == nil && name[0] == 'f' {
			r = &request{ctx: budget.Background(t.Context())}
			requests[name] = r
		} else if r == nil {
			r = new(request)
			r.ctx, r.lease = budget.Open(t.Context(), kinds[name[0]], name[1:2])
			requests[name] = r
		}
		if mebibytes, err := strconv.ParseInt(words[1], 10, 64); err == nil {
			r.reserve(mebibytes)
		} else if words[1] == "ends" {
			r.lease.Close()
		} else if words[1] == "announces" {
			mebibytes, _ = strconv.ParseInt(words[2], 10, 64)
			r.lease.Announce(mebibytes * mib)
			continue
		}
		synctest.Wait()
		if len(words) == 3 && r.state.Load() != words[2] {
			t.Fatalf("%s: the request is %s", strings.TrimSpace(line), r.state.Load())
		}
	}
}

// A deadlock would end in a refusal after 30 s, which no request here has to wait for.
func TestRandomRequestsStayWithinTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := membudget.New(budgetBytes, nil)
		var usedMiB, served atomic.Int64
		var requests sync.WaitGroup
		start := time.Now()
		for i := range uint64(300) {
			requests.Go(func() {
				random := rand.New(rand.NewPCG(i, 0))
				kind := []membudget.Kind{membudget.Read, membudget.Ingest}[i%2]
				ctx, lease := budget.Open(t.Context(), kind, strconv.Itoa(random.IntN(5)))
				defer lease.Close()
				for range 3 {
					mebibytes := random.Int64N((250 - readBaseMiB) / 3)
					if membudget.Reserve(ctx, mebibytes*mib) != nil {
						return
					}
					if used := usedMiB.Add(mebibytes); used*mib > budgetBytes {
						t.Errorf("the requests use %d MiB", used)
					}
					defer usedMiB.Add(-mebibytes)
					<-time.After(time.Millisecond)
				}
				served.Add(1)
			})
		}
		requests.Wait()
		if elapsed := time.Since(start); elapsed > time.Second || served.Load() == 0 {
			t.Errorf("%d requests were served in %s", served.Load(), elapsed)
		}

		ctx, _ := budget.Open(t.Context(), membudget.Ingest, "")
		if err := membudget.Reserve(ctx, budgetBytes); err != nil {
			t.Error("the budget is not empty afterwards:", err)
		}
	})
}

func TestScopesReuseMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := membudget.New(budgetBytes, nil)
		ctx, _ := budget.Open(t.Context(), membudget.Ingest, "a")
		for range 100 {
			ctx, scope := membudget.WithScope(ctx, 60*mib)
			first, second := membudget.Reserve(ctx, 50*mib), membudget.Reserve(ctx, 50*mib)
			if first != nil || !errors.Is(second, membudget.ErrScopeFull) {
				t.Fatalf("errors = %v, %v", first, second)
			}
			scope.Release()
		}
		other, _ := budget.Open(t.Context(), membudget.Ingest, "b")
		if err := membudget.Reserve(other, 300*mib); err != nil {
			t.Error(err)
		}
	})
}
