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
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/page"
	"github.com/sidenote-dev/sidenote/pkg/table/replay"
)

func replayCommand(openBucket OpenBucket) *cobra.Command {
	chosen := choice{openBucket: openBucket}
	var to, baseline, judge, rate, save, output, maxChanged, maxFailed, tolerance string
	var headers, baselineHeaders []string
	var same bool
	var limit int
	options := replay.Options{Judge: &replay.Judge{Key: os.Getenv(judgeKey)}}
	command := &cobra.Command{
		Use:   "replay [WORDS]",
		Short: "Send recorded requests to another model, and compare the answers",
		Long: `Send the requests of an inference table to another model, the oldest first, and say
how its answers, failures, latency and tokens differ from the recorded ones.

The command fails if requests fail that had an answer before.`,
		Example: `  # What would the new model have answered yesterday?
  sidenote replay --since 24h --where team=risk --to http://new-model

  # In CI: fail if more than one answer in a hundred changed, too:
  sidenote replay --since 1h --to http://new-model --max-changed 1%

  # A language model under another name. Another one says which answers are better:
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
					return fmt.Errorf("%s: %w. --header can have credentials", address.flag, err)
				}
			}
			switch {
			case rate == "recorded":
				options.AsRecorded = true
			case rate != "":
				if options.Rate, err = strconv.ParseFloat(rate, 64); err != nil || options.Rate <= 0 {
					return fmt.Errorf("--rate %s: write a number of requests a second, or recorded", rate)
				}
			}
			if options.Concurrency < 1 {
				return fmt.Errorf("--concurrency %d: write 1 or more", options.Concurrency)
			}
			if options.Timeout <= 0 {
				return fmt.Errorf("--timeout %v: write a duration above 0, such as 30s", options.Timeout)
			}
			if output != "" && output != "json" {
				return fmt.Errorf("--output %s: write json, or leave it out", output)
			}
			if options.Header, err = headersOf(headers); err != nil {
				return fmt.Errorf("--header: %w", err)
			}
			if options.BaselineHeader, err = headersOf(baselineHeaders); err != nil {
				return fmt.Errorf("--baseline-header: %w", err)
			}
			limits := make(map[string]float64)
			for name, text := range map[string]string{"--tolerance": tolerance, "--max-changed": maxChanged, "--max-failed": maxFailed} {
				if limits[name], err = parseShare(text); err != nil {
					return fmt.Errorf("%s %s: %w", name, text, err)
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
				return fmt.Errorf("no request in %s can be sent again%s: change the conditions, and check them with sidenote find", chosen.asked, leftOut(report))
			}
			if output == "json" {
				encoder := json.NewEncoder(command.OutOrStdout())
				encoder.SetIndent("", "  ")
				err = errors.Join(err, encoder.Encode(report))
			} else {
				report.Write(command.OutOrStdout())
			}
			if command.Flags().Changed("max-changed") && report.Compared() == 0 {
				err = errors.Join(err, errors.New("--max-changed: no answer could be compared"))
			}
			if len(report.Problems) > 0 {
				err = errors.Join(err, errors.New("the baseline or the judge failed: see the problems in the report"))
			}
			if share := report.ChangedShare(); share > limits["--max-changed"] {
				err = errors.Join(err, fmt.Errorf("%.3g%% of the answers changed, more than --max-changed %s", 100*share, maxChanged))
			}
			if share := report.FailedShare(); share > limits["--max-failed"] {
				err = errors.Join(err, fmt.Errorf("%.3g%% of the requests failed that had an answer before, more than --max-failed %s", 100*share, maxFailed))
			}
			return err
		},
	}
	flags := command.Flags()
	flags.StringVar(&to, "to", "", "`address` of the new model. The recorded path follows it")
	flags.StringVar(&options.AsModel, "as-model", "", "`name` that the new model has there, if it isn't the recorded one")
	flags.StringVar(&baseline, "baseline", "", "`address` of the recorded model. It is asked again, and answers count as changed only if they differ more than its own")
	flags.StringArrayVar(&baselineHeaders, "baseline-header", nil, "`header` of each request to the recorded model")
	flags.StringVar(&judge, "judge", "", "`address` of a language model with OpenAI's API, which says of each changed answer which one is better. "+judgeKey+" has its key")
	flags.StringVar(&options.Judge.Model, "judge-model", "", "`name` of that model. Default: the first one that it has")
	flags.StringVar(&rate, "rate", "", "requests a second, as a `number`, or recorded: at the recorded times. Default: as fast as they are answered")
	flags.IntVar(&options.Concurrency, "concurrency", 8, "the most requests at a time")
	flags.DurationVar(&options.Timeout, "timeout", 5*time.Minute, "the longest request, with the pauses that the model asks for")
	flags.StringArrayVar(&headers, "header", nil, "`header` of each request to the new model, such as 'Authorization: Bearer …'. The table has none")
	flags.StringVar(&tolerance, "tolerance", "0.01%", "`share` by which measured numbers may differ and are the same")
	flags.StringSliceVar(&options.Ignore, "ignore", nil, "`members` of answers that are no result, such as request.id,request.time")
	flags.StringVar(&maxChanged, "max-changed", "100%", "fail if a greater `share` of the answers changed")
	flags.StringVar(&maxFailed, "max-failed", "0%", "fail if a greater `share` of the requests fails that had an answer before")
	flags.StringVar(&save, "save", "", "`folder` for the new answers, as Parquet files like the table's, with the outcome of each")
	flags.StringVarP(&output, "output", "o", "", "`json`: print the report as JSON")
	flags.IntVar(&limit, "limit", 0, "the most requests, the oldest of those that are chosen. 0: all")
	flags.BoolVar(&same, "to-same-model", false, "permit to send to the model that the requests came from")
	chosen.addFlags(flags)
	return command
}

// headersOf reads headers as people write them.
func headersOf(lines []string) (map[string]string, error) {
	headers := make(map[string]string)
	for _, line := range lines {
		name, value, found := strings.Cut(line, ":")
		if !found {
			return nil, errors.New("write 'NAME: VALUE'")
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
		reasons = append(reasons, fmt.Sprintf("%d %s", count, why))
	}
	if len(reasons) == 0 {
		return ""
	}
	slices.Sort(reasons)
	return " (" + strings.Join(reasons, ", ") + ")"
}

// parseShare reads a share such as 1% or 0.01.
func parseShare(text string) (float64, error) {
	number, isPercent := strings.CutSuffix(text, "%")
	share, err := strconv.ParseFloat(number, 64)
	if isPercent {
		share /= 100
	}
	if err != nil || share < 0 || share > 1 {
		return 0, errors.New("write a share such as 1%")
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
				yield(nil, fmt.Errorf("the answer of the table is not whole: %w", err))
				return
			}
			why := replay.WhyNot(line.Exchange)
			if !r.same && isSame(line, r.to) {
				why = "recorded from the same model: to send them, add --to-same-model"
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
		err = table.Folder(save).Write(context.WithoutCancel(ctx), table.File{Name: "answers.parquet"}, func(to io.Writer) error { return table.WriteParquet(to, answers, finish) })
	} else {
		for _, err = range answers {
			if err != nil {
				break
			}
		}
	}
	_ = progress.Finish()
	if err != nil || report.Requests == 0 {
		shown.to.CloseWithError(errors.New("there are no answers"))
		<-shown.place
		finish()
		return report, cmp.Or(err, interrupted)
	}
	shown.give(page.Replayed{Report: finish()})
	shown.to.Close()
	if report.Page = <-shown.place; requests.runs && report.Page == "" {
		fmt.Fprintln(command.ErrOrStderr(), "The answers can't be shown on the page:", shown.err)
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
