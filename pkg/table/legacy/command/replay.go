/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package command

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/schollz/progressbar/v3"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/sidenote-dev/sidenote/pkg/egress"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy/page"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy/replay"
)

func replayCommand(openBucket OpenBucket) *cobra.Command {
	chosen := choice{openBucket: openBucket}
	var to, baseline, judge, rate, save, output, maxChanged, maxFailed, tolerance string
	var headers, baselineHeaders []string
	var same bool
	var limit int
	options := replay.Options{Judge: &replay.Judge{Key: os.Getenv(judgeKey)}}
	command := &cobra.Command{
		Use:   "replay [TEXT]",
		Short: "Replay recorded requests against another model and compare the responses",
		Long: `Send the recorded requests that match the filters and contain TEXT to another
model, oldest first. Then report how its outputs, failures, latency and token
usage differ from the recorded ones.

The command exits with status 1 if --max-failed or --max-changed is exceeded. By
default, that is when any request fails that succeeded before.`,
		Example: `  # Compare a new model on a team's traffic of the last 24 hours:
  sidenote replay --since 24h --where team=risk --to http://new-model

  # In CI, also fail if more than 1% of the outputs changed:
  sidenote replay --since 1h --to http://new-model --max-changed 1%

  # Replay against an LLM with a different name, and have an LLM judge the changes:
  sidenote replay --to http://new-model --as-model llama-70b --judge http://judge`,
		RunE: func(command *cobra.Command, words []string) (err error) {
			for _, address := range []struct {
				flag, text string
				to         **url.URL
			}{{"--to", to, &options.To}, {"--baseline", baseline, &options.Baseline}, {"--judge", judge, &options.Judge.Address}} {
				if address.text == "" && address.flag != "--to" {
					continue
				}
				if *address.to, err = egress.ParseBaseURL(address.text); err != nil {
					return fmt.Errorf("invalid %s: %w. Pass credentials with --header", address.flag, err)
				}
			}
			switch {
			case rate == "recorded":
				options.AsRecorded = true
			case rate != "":
				if options.Rate, err = strconv.ParseFloat(rate, 64); err != nil || options.Rate <= 0 {
					return fmt.Errorf("invalid --rate %q: must be a positive number of requests per second, or recorded", rate)
				}
			}
			if options.Concurrency < 1 {
				return fmt.Errorf("invalid --concurrency %d: must be at least 1", options.Concurrency)
			}
			if options.Timeout <= 0 {
				return fmt.Errorf("invalid --timeout %v: must be a positive duration, such as 30s", options.Timeout)
			}
			if output != "" && output != "json" {
				return fmt.Errorf("invalid --output %q: the only supported format is json", output)
			}
			if options.Header, err = headersOf(headers); err != nil {
				return fmt.Errorf("invalid --header: %w", err)
			}
			if options.BaselineHeader, err = headersOf(baselineHeaders); err != nil {
				return fmt.Errorf("invalid --baseline-header: %w", err)
			}
			limits := make(map[string]float64)
			for name, text := range map[string]string{"--tolerance": tolerance, "--max-changed": maxChanged, "--max-failed": maxFailed} {
				if limits[name], err = parseShare(text); err != nil {
					return fmt.Errorf("invalid %s %q: %w", name, text, err)
				}
			}
			options.Tolerance = limits["--tolerance"]
			if judge == "" {
				options.Judge = nil
			} else if err := options.Judge.Choose(command.Context()); err != nil {
				return err
			}

			// It may run beside the table, in the memory of one pod. Below this limit, it collects garbage a quarter as often.
			debug.SetMemoryLimit(128 << 20)
			debug.SetGCPercent(400)
			query, err := chosen.query(words)
			if err != nil {
				return err
			}
			runs := isPage(chosen.from)
			closed, err := chosen.open(command.Context(), command.ErrOrStderr())
			if err != nil {
				return err
			}
			defer closed()
			report, err := run(command, &requests{choice: &chosen, runs: runs, query: query, limit: limit, to: options.To, same: same}, options, save)
			if err != nil && report.Requests == 0 {
				return err
			}
			if report.Requests == 0 {
				return fmt.Errorf("no replayable requests in %s%s: check the filters with sidenote find",
					chosen.asked, leftOut(report))
			}
			if output == "json" {
				encoder := json.NewEncoder(command.OutOrStdout())
				encoder.SetIndent("", "  ")
				err = errors.Join(err, encoder.Encode(report))
			} else {
				report.Write(command.OutOrStdout())
			}
			if command.Flags().Changed("max-changed") && report.Compared() == 0 {
				err = errors.Join(err, errors.New("cannot check --max-changed: no outputs could be compared"))
			}
			if len(report.Problems) > 0 {
				err = errors.Join(err, errors.New("the baseline or the judge failed: see the problems in the report"))
			}
			if share := report.ChangedShare(); share > limits["--max-changed"] {
				err = errors.Join(err, fmt.Errorf("%.3g%% of the outputs changed, which exceeds --max-changed %s", 100*share, maxChanged))
			}
			if share := report.FailedShare(); share > limits["--max-failed"] {
				err = errors.Join(err, fmt.Errorf("%.3g%% of the requests are new failures, which exceeds --max-failed %s", 100*share, maxFailed))
			}
			return err
		},
	}
	flags := command.Flags()
	flags.StringVar(&to, "to", "", "base `URL` of the new model, to which the recorded path is appended. Required")
	flags.StringVar(&options.AsModel, "as-model", "",
		"model `name` to put in the path and body of each request. By default the recorded name is used")
	flags.StringVar(&baseline, "baseline", "",
		"base `URL` of the recorded LLM. Requests are also sent there to measure its sampling noise, "+
			"and an output only counts as changed if it differs by more than that")
	flags.StringArrayVar(&baselineHeaders, "baseline-header", nil,
		"`header` for the requests to --baseline, as 'NAME: VALUE'. Can be repeated")
	flags.StringVar(&judge, "judge", "",
		"base `URL` of an OpenAI-compatible LLM that rates each changed LLM output as better, worse or a tie. "+
			"Set "+judgeKey+" to authenticate")
	flags.StringVar(&options.Judge.Model, "judge-model", "",
		"`name` of the judge model. By default the first model that --judge lists is used")
	flags.StringVar(&rate, "rate", "",
		"`rate` in requests per second, or \"recorded\" for the original timing. By default only --concurrency limits it")
	flags.IntVar(&options.Concurrency, "concurrency", 8, "maximum `number` of requests in flight")
	flags.DurationVar(&options.Timeout, "timeout", 5*time.Minute,
		"timeout for each request, such as 30s, including retries after a 429 response or a 503 with Retry-After")
	flags.StringArrayVar(&headers, "header", nil,
		"`header` for the requests to the new model, such as 'Authorization: Bearer TOKEN'. Can be repeated. "+
			"The original headers are not recorded")
	flags.StringVar(&tolerance, "tolerance", "0.01%",
		"relative difference up to which floating-point results count as equal, as a `percentage` or a fraction")
	flags.StringSliceVar(&options.Ignore, "ignore", nil,
		"comma-separated JSON `fields` of the responses to exclude from the comparison, such as request.id,request.time")
	flags.StringVar(&maxChanged, "max-changed", "100%",
		"fail if more than this `percentage` of the compared outputs changed")
	flags.StringVar(&maxFailed, "max-failed", "0%",
		"fail if more than this `percentage` of the requests failed and had not failed before")
	flags.StringVar(&save, "save", "",
		"`directory` in which to save the new exchanges as answers.parquet, with the table's columns and each outcome")
	flags.StringVarP(&output, "output", "o", "", "output `format`. With json, the report is printed as JSON")
	flags.IntVar(&limit, "limit", 0, "maximum `number` of requests to replay, oldest first. By default all are replayed")
	flags.BoolVar(&same, "to-same-model", false,
		"allow --to to be the model that served the recorded requests. By default such requests are skipped")
	chosen.addFlags(flags)
	return command
}

// headersOf reads headers as people write them.
func headersOf(lines []string) (map[string]string, error) {
	headers := make(map[string]string)
	for _, line := range lines {
		name, value, found := strings.Cut(line, ":")
		if !found {
			return nil, errors.New("must be 'NAME: VALUE'")
		}
		headers[name] = strings.TrimSpace(value)
	}
	return headers, nil
}

// judgeKey is the variable with the judge's key. OpenAI's own clients read it, too.
const judgeKey = "OPENAI_API_KEY"

// leftOut says why requests weren't sent.
func leftOut(report *replay.Report) string {
	var reasons []string
	for why, count := range report.Skipped {
		reasons = append(reasons, fmt.Sprintf("%d × %s", count, why))
	}
	if len(reasons) == 0 {
		return ""
	}
	slices.Sort(reasons)
	return " (skipped: " + strings.Join(reasons, ", ") + ")"
}

// parseShare reads a share such as 1% or 0.01.
func parseShare(text string) (float64, error) {
	number, isPercent := strings.CutSuffix(text, "%")
	share, err := strconv.ParseFloat(number, 64)
	if isPercent {
		share /= 100
	}
	if err != nil || share < 0 || share > 1 {
		return 0, errors.New("must be a percentage such as 1%, or a fraction from 0 to 1")
	}
	return share, nil
}

// requests are those that a table gives for a replay.
type requests struct {
	*choice
	// runs says that the table runs, so its page can show the answers.
	runs  bool
	query url.Values
	limit int
	to    *url.URL
	// same permits those of the model that they go to.
	same bool
	// leftOut counts those that can't be sent again, by the reason.
	leftOut replay.Report
}

// all gives the requests that can be sent again, the oldest first, as the table reads them.
func (r *requests) all(ctx context.Context) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		query := maps.Clone(r.query)
		query.Set("_oldest", "")
		lines, err := call(ctx, http.MethodGet, r.from, "/exchanges.jsonl", query, page.CBOR, nil)
		if err != nil {
			yield(nil, err)
			return
		}
		defer lines.Close()
		decoder := cbor.NewDecoder(bufio.NewReader(lines))
		for sent := 0; r.limit == 0 || sent < r.limit; {
			line := page.Line{Exchange: new(table.Exchange)}
			if err := decoder.Decode(&line); errors.Is(err, io.EOF) {
				return
			} else if err != nil {
				yield(nil, fmt.Errorf("decode the table server's response: %w", err))
				return
			}
			why := replay.WhyNot(line.Exchange)
			if !r.same && isSame(line, r.to) {
				why = "recorded from the same model (add --to-same-model to replay them)"
			}
			if why != "" {
				r.leftOut.Skip(why)
				continue
			}
			if sent++; !yield(line.Exchange, nil) {
				return
			}
		}
	}
}

// isSame reports whether an address leads to the model of an exchange. A host in a cluster begins with the name of a service,
// and mostly goes on with its namespace.
func isSame(x page.Line, to *url.URL) bool {
	host := strings.TrimSuffix(strings.ToLower(to.Hostname()), ".")
	if egress.IsLoopback(host) || net.ParseIP(host) != nil {
		port := func(of *url.URL) string {
			return cmp.Or(of.Port(), map[string]string{"http": "80", "https": "443"}[of.Scheme])
		}
		return slices.ContainsFunc(append(x.Behind, x.Address), func(address string) bool {
			from, err := url.Parse(address)
			return err == nil && from.Host != "" && port(from) == port(to) &&
				(from.Hostname() == host || egress.IsLoopback(from.Hostname()) && egress.IsLoopback(host))
		})
	}
	labels := strings.SplitN(host, ".", 3)
	if labels[0] == x.Service+"-"+x.Namespace || labels[0] == x.Source+"-"+x.Namespace {
		return true // KServe without Knative
	}
	return (labels[0] == x.Service || labels[0] == x.Source) && (len(labels) == 1 || x.Namespace == "" || labels[1] == x.Namespace)
}

// run replays, shows the progress, and gives the new answers to the table's page, and to a folder if one is named.
func run(command *cobra.Command, requests *requests, options replay.Options, save string) (*replay.Report, error) {
	ctx := command.Context()
	watched := term.IsTerminal(int(os.Stderr.Fd()))
	report, progress := new(replay.Report), progressbar.NewOptions(-1,
		progressbar.OptionSetWriter(os.Stderr), progressbar.OptionSetVisibility(watched),
		progressbar.OptionShowCount(), progressbar.OptionShowIts(), progressbar.OptionThrottle(200*time.Millisecond), progressbar.OptionClearOnFinish())
	if watched {
		go func() { // The first request doesn't wait for it.
			if all, err := requests.count(ctx, requests.query); err == nil {
				progress.ChangeMax(min(all, cmp.Or(requests.limit, all)))
			}
		}()
	}
	shown := publish(context.WithoutCancel(ctx), requests)
	var interrupted error
	answers := func(yield func(*table.Exchange, error) bool) {
		for answer, err := range replay.Run(ctx, requests.all(ctx), options) {
			if err != nil {
				interrupted, report.Interrupted = err, err.Error()
				return
			}
			report.Add(answer)
			shown.give(page.Replayed{Answer: answer.Now})
			_ = progress.Add(1)
			if !yield(answer.Now, nil) {
				return
			}
		}
	}
	finish := func() string {
		report.Skipped = requests.leftOut.Skipped
		report.Finish()
		return report.Summary()
	}
	var err error
	if save != "" {
		err = table.Directory(save).Write(context.WithoutCancel(ctx), table.File{Name: "answers.parquet"}, func(to io.Writer) error { return table.WriteParquet(to, answers, finish) })
	} else {
		for _, err = range answers {
			if err != nil {
				break
			}
		}
	}
	_ = progress.Finish()
	if err != nil || report.Requests == 0 {
		shown.to.CloseWithError(errors.New("the replay has no results"))
		<-shown.place
		finish()
		return report, cmp.Or(err, interrupted)
	}
	shown.give(page.Replayed{Report: finish()})
	shown.to.Close()
	if report.Page = <-shown.place; requests.runs && report.Page == "" {
		fmt.Fprintln(command.ErrOrStderr(), "Failed to publish the results to the web UI:", shown.err)
	}
	if interrupted != nil {
		interrupted = fmt.Errorf("the report is incomplete: %w", interrupted)
	}
	return report, interrupted
}

// publication gives the answers of a replay to the page of a table.
type publication struct {
	to     *io.PipeWriter
	encode *cbor.Encoder
	// place is where the page shows them, or empty after an error.
	place chan string
	err   error
}

// give does nothing without a page, nor after an error, which the end tells.
func (p *publication) give(next page.Replayed) {
	if p.encode != nil {
		_ = p.encode.Encode(next)
	}
}

func publish(ctx context.Context, requests *requests) *publication {
	from, to := io.Pipe()
	p := &publication{to: to, place: make(chan string, 1)}
	if !requests.runs {
		close(p.place)
		return p
	}
	p.encode = cbor.NewEncoder(to)
	go func() {
		defer close(p.place)
		defer from.Close()
		answer, err := call(ctx, http.MethodPost, requests.from, "/replays", url.Values{"to": {requests.to.Host}}, "text/plain", from)
		if err != nil {
			p.err = err
			return
		}
		defer answer.Close()
		place, err := io.ReadAll(answer)
		address, invalid := url.Parse(requests.from)
		if p.err = errors.Join(err, invalid); p.err == nil {
			address = page.Published(address)
			address.User = nil
			if !term.IsTerminal(int(os.Stdout.Fd())) {
				address.RawQuery = "" // Logs and artifacts of CI aren't for a token that opens the table.
			}
			p.place <- egress.JoinPath(address, string(place)) + strings.TrimSuffix("?"+address.RawQuery, "?")
		}
	}()
	return p
}
