/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package comparepage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"sync"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/replaypage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// replayAccount is charged for the memory of all running replays. They can last for minutes, so they must not use up
	// the share of the operator's pages and commands.
	replayAccount = "(replays)"
	// maxConcurrency limits a replay's parallel requests. It is low, because responses use the table server's memory.
	maxConcurrency = 4
	// maxUnreachable is how many connections may fail before the first response until a replay's URL counts as wrong.
	maxUnreachable = 3
	// heartbeatInterval is the longest silence of a running replay, which tells a slow model from a lost server.
	heartbeatInterval = 5 * time.Second
	// progressHeader marks a form that replay.js has submitted. It shows the progress and any error beside that form.
	progressHeader = "Sidenote-Progress"
)

var errReplayCancelled = errors.New("it was cancelled, or its page was closed")

// replayJob sends exchanges to a target as "sidenote replay" does, and saves the results as a replay.
type replayJob struct {
	target replay.Endpoint
	// exchanges yields the requests to send. It may count skipped exchanges in report.
	exchanges iter.Seq2[*table.Exchange, error]
	report    replay.ReportBuilder
	// selection describes the exchanges. It is nil for a single request.
	selection *replaypage.Selection
	// onRefusal and onResult are those of [replay.Options].
	onRefusal func(replay.Refusal)
	onResult  func(replay.Result)
}

// runReplay runs a job, saves its results, and returns the replay's name. If it ends early, it saves the results so
// far as an interrupted replay. It fails without saving if the model never responds, which usually means a wrong URL.
func (s *pages) runReplay(ctx context.Context, job *replayJob) (string, error) {
	options := replay.Options{
		Target:          job.target,
		Comparer:        replay.DefaultComparer(),
		Concurrency:     maxConcurrency,
		KeepConcurrency: true,
		OnRefusal:       job.onRefusal,
		OnResult:        job.onResult,
	}
	job.report.Setup = replay.NewSetup(options, s.Now())
	name, err := s.replays.SaveReplay(ctx, job.results(ctx, replay.New(options)), func() []byte {
		// All of its numbers are finite.
		summary, _ := json.Marshal(replaypage.StoredReport{Report: *job.report.Summary(), Selection: job.selection})
		return summary
	})
	if saved, getErr := s.replays.Get(name); getErr == nil {
		saved.SetTargetURL(job.target.URL.String())
	}
	return name, err
}

func (j *replayJob) results(ctx context.Context, replayer *replay.Replayer) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		// failure is why the replay is not worth saving. The first response clears it.
		failure := table.Invalidf("none of the requests can be replayed")
		unreachable := 0
		for result, err := range replayer.Run(ctx, j.exchanges) {
			if err != nil && failure == nil {
				if ctx.Err() != nil {
					err = errReplayCancelled
				}
				j.report.Interrupt(err)
				break
			}
			if err != nil {
				failure = err
				break
			}
			if result.Failure == nil || !result.Failure.IsUnanswered {
				failure = nil
			} else if failure != nil {
				failure = fmt.Errorf("%w from %s: %w. Check the URL, and that the model is running",
					site.ErrNoResponse, j.target.URL.Host, result.Failure)
				if result.Failure.IsUnreachable {
					unreachable++
				}
				if unreachable == maxUnreachable {
					break
				}
			}
			j.report.Add(result)
			if !yield(result.Replayed, nil) {
				return
			}
		}
		if failure != nil {
			yield(nil, failure)
		}
	}
}

// replayProblem says why a replay has no result. It is zero if there is none.
type replayProblem struct {
	Message string
	// IsInvalidJSON offers to send an edit anyway. AllowsAnyText is true if the user has chosen that already.
	IsInvalidJSON, AllowsAnyText bool
}

func (s *pages) newReplayProblem(r *site.Request, err error) replayProblem {
	s.LogError(err)
	return replayProblem{
		Message:       site.DescribeError(err),
		IsInvalidJSON: errors.Is(err, errInvalidJSON),
		AllowsAnyText: r.PostForm.Has(anyTextField),
	}
}

type replayProgressView struct {
	// Done includes Skipped and Failed.
	Done, Skipped, Failed, Total int
	// HasResults is true once the model has responded. Until then, a cancelled replay is not saved.
	HasResults bool
	// Wait says why a request waits, if one does.
	Wait string
}

type replayEndView struct {
	// ResultURL is empty after a problem.
	ResultURL string
	Problem   replayProblem
}

// streamReplay runs a job of total requests, and writes its page as the results arrive. The replay ends with the
// request, so closing the page interrupts it. resultPath returns the page that follows, given the replay's name.
func (s *pages) streamReplay(
	w http.ResponseWriter, r *site.Request, job *replayJob, total int, resultPath func(name string) string,
) {
	var mu sync.Mutex
	send := func(write func()) {
		mu.Lock()
		defer mu.Unlock()
		write()
		_ = http.NewResponseController(w).Flush() // Without it, the page only appears later.
	}
	w.Header().Set("X-Accel-Buffering", "no") // nginx would hold the progress back.
	s.BeginPage(w, r, http.StatusOK, "Compare models")
	progress := replayProgressView{Total: total}
	send(func() { s.Write(w, "replay-start", progress) })
	var waitEnd time.Time
	job.onRefusal = func(refusal replay.Refusal) {
		send(func() {
			if refusal.GiveUpReason == "" {
				progress.Wait, waitEnd = refusal.String(), s.Now().Add(refusal.Delay)
				s.Write(w, "replay-progress", progress)
			}
		})
	}
	job.onResult = func(result replay.Result) {
		send(func() {
			// Other requests can finish during a wait.
			if !s.Now().Before(waitEnd) {
				progress.Wait = ""
			}
			skipped := replaypage.SumCounts(job.report.Summary().Skipped)
			progress.Done, progress.Skipped = progress.Done+1+skipped-progress.Skipped, skipped
			if result.Failure != nil {
				progress.Failed++
			}
			progress.HasResults = progress.HasResults || result.Failure == nil || !result.Failure.IsUnanswered
			s.Write(w, "replay-progress", progress)
		})
	}

	stopHeartbeat := repeat(r.Context(), heartbeatInterval, func() { send(func() { _, _ = io.WriteString(w, "\n") }) })
	name, err := s.runReplay(r.Context(), job)
	stopHeartbeat()

	var end replayEndView
	switch {
	case r.Context().Err() != nil:
		return // The page is gone, or the server is about to be.
	case err != nil:
		end.Problem = s.newReplayProblem(r, err)
	default:
		end.ResultURL = r.Filter.WithoutConditions().URL(resultPath(name))
	}
	s.Write(w, "replay-end", end)
	s.EndPage(w, r)
}

// repeat calls a function at an interval. After stop has returned, no call is running.
func repeat(ctx context.Context, interval time.Duration, call func()) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for {
			select {
			case <-time.After(interval):
				call()
			case <-ctx.Done():
				return
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}
