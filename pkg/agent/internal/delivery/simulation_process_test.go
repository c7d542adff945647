/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"iter"
	"slices"
	"sort"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
)

// clock runs tasks as coroutines, one at a time, in a synctest bubble. Tasks that are due at the same instant run in
// the order in which they went to sleep. So a run does not depend on Go's scheduler, or on the load of the machine.
type clock struct {
	start time.Time
	// tasks is ordered by wakeAt.
	tasks   []*task
	current *task
}

type task struct {
	wakeAt time.Duration
	resume func() (wakeAt time.Duration, isAlive bool)
	yield  func(wakeAt time.Duration) bool
}

func (c *clock) now() time.Duration { return time.Since(c.start) }

func (c *clock) sleep(duration time.Duration) { c.current.yield(c.now() + max(duration, 0)) }

// spawn adds a task that starts now.
func (c *clock) spawn(f func()) {
	t := new(task)
	t.resume, _ = iter.Pull(func(yield func(time.Duration) bool) {
		t.yield = yield
		f()
	})
	c.schedule(t, c.now())
}

func (c *clock) schedule(t *task, wakeAt time.Duration) {
	t.wakeAt = wakeAt
	c.tasks = slices.Insert(c.tasks, sort.Search(len(c.tasks), func(i int) bool { return c.tasks[i].wakeAt > wakeAt }), t)
}

// step runs the next task until it sleeps or ends, and reports whether there was one.
func (c *clock) step() bool {
	if len(c.tasks) == 0 {
		return false
	}
	c.current, c.tasks = c.tasks[0], c.tasks[1:]
	time.Sleep(c.current.wakeAt - c.now())
	if wakeAt, isAlive := c.current.resume(); isAlive {
		c.schedule(c.current, wakeAt)
	}
	return true
}

// process is one life of the sidecar. It does the work of Sender.Run and of the workers as tasks of a clock. Only this
// file of the simulation knows the inside of the Sender.
type process struct {
	sender              *Sender
	limiter             *memory.Limiter
	isStopped, isKilled bool
}

// connect replaces the network and the jitter.
func connect(s *Sender, sink, deadLetterSink senderFunc, random func() float64) {
	s.scheduler.queues.setClients(sink, deadLetterSink, false)
	s.scheduler.queues.setJitter(random)
}

func (p *process) run(c *clock) {
	// The channel has space for all attempts in flight, so the Sender starts no goroutine.
	p.sender.idleWorkers = make(chan *entry, 4*maxConcurrency)
	c.spawn(func() {
		for !p.isStopped {
			p.sender.tick()
			c.sleep(tickInterval)
		}
	})
	c.spawn(func() {
		for !p.isStopped && p.sender.spooler != nil {
			c.sleep(p.sender.spooler.runRound())
		}
	})
}

// startWorkers starts a task for each event that the Sender has dispatched.
func (p *process) startWorkers(c *clock) {
	for len(p.sender.idleWorkers) > 0 {
		e := <-p.sender.idleWorkers
		c.spawn(func() {
			for e != nil {
				e = p.sender.runAttempt(e)
			}
		})
	}
}

func (p *process) stop() {
	p.isStopped = true
	p.sender.scheduler.close()
	if p.sender.spooler != nil {
		p.sender.spooler.finish()
	}
	p.sender.withLock(p.sender.scheduler.discardUnspooled)
}

// kill stops a process that has a spool, and writes nothing more to that.
func (p *process) kill() {
	p.isStopped, p.isKilled = true, true
	p.sender.scheduler.close()
	if spool := p.sender.spooler.spool; spool != nil {
		spool.Close()
	}
}
