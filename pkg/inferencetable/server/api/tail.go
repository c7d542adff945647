/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package api

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/admission"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/readlog"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
)

const (
	// heartbeatInterval keeps proxies from closing an idle stream, and lets a client notice a dead one.
	heartbeatInterval = 5 * time.Second
	// silenceTimeout is how long a client waits for the next record.
	silenceTimeout = 6 * heartbeatInterval
	// tailMemoryTimeout is how long a row waits for memory before it is dropped. No heartbeat is sent meanwhile.
	tailMemoryTimeout = 2 * heartbeatInterval
)

// TailUpdate is one element of [Client.Tail]. The zero value only says that the connection is alive.
type TailUpdate struct {
	// Hit.Exchange is nil unless this update delivers a completed exchange.
	Hit table.Hit
	// Dropped is the number of further rows, matching or not, that the server left out because the client was too slow.
	Dropped int64
}

// tail streams new matching rows to a client. It applies the filter itself, so a slow filter delays no other client.
func (s *Server) tail(w http.ResponseWriter, r *http.Request, params parameters) error {
	if s.Feed == nil {
		return fmt.Errorf("%w: this server receives no events", table.ErrNotFound)
	}
	query := table.Query{Filter: params.filter}
	if err := queryOptions(&query).decode(params.options); err != nil {
		return err
	}
	query.Filter.TeamBy = s.TeamBy
	matcher, err := rowfilter.Compile(query.Filter)
	if err != nil {
		return err
	}
	if conditions := query.Filter.ScoreConditions(); len(conditions) > 0 {
		return table.Invalidf("cannot follow requests by %.100s, because they complete before they are scored: "+
			"search for them instead", conditions[0].Field)
	}
	if err := params.checkFields(r.Context(), s.store); err != nil {
		return err
	}
	search, err := rowfilter.NewSearch(query.Filter)
	if err != nil {
		return err
	}
	subscriber, err := s.Feed.subscribe()
	if err != nil {
		return err
	}
	defer s.Feed.unsubscribe(subscriber)

	connection := http.NewResponseController(w)
	send := func(w http.ResponseWriter, next record) (isSent bool) {
		_ = connection.SetWriteDeadline(time.Now().Add(writeTimeout))
		next.Dropped = subscriber.dropped.Swap(0)
		if err := startStream(w, r).Encode(next); err != nil {
			return false
		}
		return connection.Flush() == nil
	}
	// Reserve memory per row, while it is matched and sent, so that an idle client uses none of the memory budget.
	sendRow := func(x *table.Exchange) (isOpen bool) {
		ctx, cancel := context.WithTimeout(r.Context(), tailMemoryTimeout)
		defer cancel()
		w, r, lease, err := admission.Admit(s.Budget, w, r.WithContext(ctx), membudget.Read, "")
		defer lease.Close()
		if err == nil {
			err = membudget.Reserve(r.Context(), membudget.RowCopies*x.SizeBytes())
		}
		if err != nil {
			subscriber.dropped.Add(1)
			return send(w, record{Heartbeat: true})
		}
		if !matcher.Matches(x) {
			return true
		}
		readlog.Add(r.Context(), x)
		return send(w, newRecord(newTailHit(x, search, query.Projection), nil))
	}
	heartbeat := time.NewTicker(heartbeatInterval)
	defer heartbeat.Stop()

	for isOpen := send(w, record{Heartbeat: true}); isOpen; {
		select {
		case <-r.Context().Done():
			send(w, record{End: true})
			return nil
		case <-heartbeat.C:
			isOpen = send(w, record{Heartbeat: true})
		case x := <-subscriber.queue:
			subscriber.queuedBytes.Add(-x.SizeBytes())
			isOpen = sendRow(x)
		}
	}
	return nil
}

func newTailHit(x *table.Exchange, search *rowfilter.Search, projection table.Projection) table.Hit {
	hit := table.Hit{Exchange: projection.Apply(x)}
	if search != nil {
		snippets, _ := search.Snippets(x)
		hit.Snippets = search.AddExcerpts(snippets, x)
	}
	return hit
}

// Tail yields each matching exchange that the server completes from now on, once, in the order of completion. The first
// update comes at once, and means that the server has begun to collect them. The sequence always ends with an error,
// at the latest after 30 seconds without a sign of life.
func (c *Client) Tail(
	ctx context.Context, filter table.Filter, projection table.Projection,
) iter.Seq2[TailUpdate, error] {
	req := request{path: "/tail", filter: filter, options: options{projectionOption(&projection)}.encode()}
	return func(yield func(TailUpdate, error) bool) {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		watchdog := time.AfterFunc(silenceTimeout, func() {
			cancel(fmt.Errorf("%s has sent nothing for %s", c.host, silenceTimeout))
		})
		defer watchdog.Stop()
		fail := func(err error) {
			if ctx.Err() != nil {
				err = context.Cause(ctx)
			}
			yield(TailUpdate{}, err)
		}

		body, err := c.call(ctx, req, cborMediaType)
		if err != nil {
			fail(err)
			return
		}
		defer body.Close()

		stream := newStreamReader(body)
		for {
			update, err := readTailUpdate(stream)
			if err != nil {
				fail(err)
				return
			}
			// Pause the watchdog, so that a slow caller is not mistaken for a silent server.
			watchdog.Stop()
			if !yield(update, nil) {
				return
			}
			watchdog.Reset(silenceTimeout)
		}
	}
}

func readTailUpdate(stream *streamReader) (TailUpdate, error) {
	next, err := stream.readRecord()
	switch {
	case errors.Is(err, errTruncated):
		return TailUpdate{}, errors.New("the connection was closed")
	case err != nil:
		return TailUpdate{}, err
	case next.End:
		return TailUpdate{}, errors.New("the server is shutting down")
	default:
		return TailUpdate{Hit: table.Hit{Exchange: next.Exchange, Snippets: next.Snippets}, Dropped: next.Dropped}, nil
	}
}
