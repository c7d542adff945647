/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"log"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/performance/tablebench/traffic"
)

var bucketPeers = []string{"Polars", "ClickHouse"}

var bucketTasks = map[string]func(*bucketTurn, context.Context) error{
	"search": func(t *bucketTurn, ctx context.Context) error {
		return t.serve(ctx, t.inBucket, t.firstSearch(), t.secondSearch())
	},
	"lookup": func(t *bucketTurn, ctx context.Context) error {
		first, second := t.exchangeAt(0), t.exchangeAt(10)
		return errors.Join(
			t.serve(ctx, t.inBucket, t.show("first lookup", first.ResponseID), t.show("second lookup", second.ResponseID)),
			t.serve(ctx, t.inBucket, t.show("lookup by correlation ID", first.CorrelationID)),
		)
	},
	"usage": func(t *bucketTurn, ctx context.Context) error {
		return t.serve(ctx, t.inBucket, t.usagePage("first Usage"), t.usagePage("Usage again"))
	},
	"moving": func(t *bucketTurn, ctx context.Context) error {
		return t.serve(ctx, t.inBucket, movingUsagePage("first Usage"), movingUsagePage("Usage again"))
	},
	"catalog": func(t *bucketTurn, ctx context.Context) error {
		return t.serve(ctx, t.inCatalog, t.firstSearch(), t.secondSearch())
	},
	// The last step has the peak memory of a server that has filled all its caches.
	"memory": func(t *bucketTurn, ctx context.Context) error {
		return t.serve(ctx, t.inBucket, t.firstQueries()...)
	},
	"aggregate": func(t *bucketTurn, ctx context.Context) error {
		return t.serve(ctx, t.inBucket, step{"aggregation", aggregateUsage})
	},
	"report": func(t *bucketTurn, ctx context.Context) error {
		return t.serve(ctx, t.inBucket, t.command("sidenote usage", "t00", "usage", "--by=team", "--output=csv",
			"--since", t.chats.Start.Format(time.RFC3339), "--until", t.chats.End().Format(time.RFC3339)))
	},
	"page": func(t *bucketTurn, ctx context.Context) error {
		return errors.Join(
			t.serve(ctx, t.inBucket, t.pageOfDay("the last day", 0), t.pageOfDay("an old day", 25)),
			t.serve(ctx, t.inDirectory, t.pageOfDay("the last day, in a directory", 0)),
		)
	},
	// Most files have this word, so their indexes do not help.
	"common": func(t *bucketTurn, ctx context.Context) error {
		until := t.chats.End().AddDate(0, 0, -25).Format(time.RFC3339)
		find := []string{"find", "buffer", "--output=json", "--limit=50", "--until", until}
		return t.serve(ctx, t.inBucket, t.command("a common word before an old day", "correlation_id", find...))
	},
	// The server applies retention at its start. The year then loses its oldest day, from a month that is half gone.
	"retention": func(t *bucketTurn, ctx context.Context) error {
		flags, err := t.resetStorage(ctx, t.inBucket)
		if err != nil {
			return err
		}
		days := t.chats.End().Sub(t.chats.Start)/day - 1
		return t.measure(ctx, append(flags, fmt.Sprintf("--retention=%dd", days)))
	},
	"directory": (*bucketTurn).measureDirectory,
	"erase":     (*bucketTurn).measureErase,
	"live":      (*bucketTurn).measureLiveTab,
	"score":     (*bucketTurn).measureScores,
	"flush":     (*bucketTurn).measureFlush,
	"idle":      (*bucketTurn).measureIdle,
	"drift":     (*bucketTurn).measureDrift,
	"peers":     (*bucketTurn).measurePeers,
}

// command runs the CLI against the server. The output must contain want.
func (t *bucketTurn) command(name, want string, args ...string) step {
	return step{name, func(ctx context.Context, s *server) (string, error) {
		output, _, err := execute(ctx, t.serverPath, append(args, "--from", s.uiURL)...)
		if err == nil && !strings.Contains(output, want) {
			return "", fmt.Errorf("%s printed %.200q, want %q in it", args[0], output, want)
		}
		return output, err
	}}
}

// waitStep waits for background work that begins within a delay. Its wall time means nothing.
func waitStep(name string, delay time.Duration) step {
	return step{name + " (until idle)", func(ctx context.Context, s *server) (string, error) {
		time.Sleep(delay)
		return "", s.waitUntilIdle(ctx)
	}}
}

func (t *bucketTurn) firstSearch() step {
	word, id := t.chats.Needle()
	return t.command("first search", id, "find", word, "--output=json")
}

func (t *bucketTurn) secondSearch() step {
	return t.command("second search", "", "find", absentWord, "--output=json")
}

// lookup shows the exchange with an index, from 0 for the oldest.
func (t *bucketTurn) exchangeAt(index int) *table.Exchange {
	oldest := t.chats
	oldest.Count = index + 1
	return slices.Collect(oldest.Exchanges(t.corpus))[index]
}

func (t *bucketTurn) show(name, id string) step {
	return t.command(name, id, "show", id, "--output=json")
}

var (
	tableRow = regexp.MustCompile(`(?s)<tr>.*?</tr>`)
	markup   = regexp.MustCompile(`(<[^>]*>|\s)+`)
	listRow  = regexp.MustCompile(`<tr id="row-[^"]+`)
)

// usagePage answers with the text of the report's table, and of the table below the chart.
func (t *bucketTurn) usagePage(name string) step {
	query := url.Values{"since": {t.chats.Start.Format(time.RFC3339)}, "until": {t.chats.End().Format(time.RFC3339)}}
	return step{name, func(ctx context.Context, s *server) (string, error) {
		page, err := get(ctx, s.uiURL+"/usage?"+query.Encode())
		if err != nil {
			return "", err
		}
		text := markup.ReplaceAllString(strings.Join(tableRow.FindAllString(page, -1), ""), " ")
		hasTotal := strings.Contains(strings.ReplaceAll(text, ",", ""), " Total "+strconv.Itoa(t.chats.Count)+" ")
		if !hasTotal || !strings.Contains(page, `class="chart-table"`) {
			text = markup.ReplaceAllString(page, " ")
			return "", fmt.Errorf("the page lacks its chart or its total, and ends in %q", text[max(len(text)-300, 0):])
		}
		return text, nil
	}}
}

// aggregateUsage sends the main query of a usage report by team.
func aggregateUsage(ctx context.Context, s *server) (string, error) {
	query := url.Values{
		"_group_by":   {traffic.TeamBy + ",service,component,model,response_model,failed,cancelled"},
		"_sums":       {"input_tokens,cached_tokens,cache_write_tokens,output_tokens,missing_tokens"},
		"_histograms": {"duration_ms,first_token_ms"},
		"_weighted":   {"true"},
	}
	return get(ctx, s.uiURL+"/api/v1/aggregate?"+query.Encode())
}

// pageOfDay loads the list of the 24 hours that end some days before the chats do.
func (t *bucketTurn) pageOfDay(name string, daysBefore int) step {
	until := t.chats.End().AddDate(0, 0, -daysBefore)
	query := url.Values{"since": {until.Add(-day).Format(time.RFC3339)}, "until": {until.Format(time.RFC3339)}}
	return step{name, func(ctx context.Context, s *server) (string, error) {
		page, err := get(ctx, s.uiURL+"/?"+query.Encode())
		rows := listRow.FindAllString(page, -1)
		if err == nil && len(rows) != rowsPerPage {
			return "", fmt.Errorf("the page has %d rows, want %d", len(rows), rowsPerPage)
		}
		return strings.Join(rows, "\n"), err
	}}
}

// movingUsagePage asks for a period whose start moves through the files of a day, so its answers cannot be compared.
func movingUsagePage(name string) step {
	return step{name, func(ctx context.Context, s *server) (string, error) {
		_, err := get(ctx, s.uiURL+"/usage?since=29d")
		return "", err
	}}
}

func (t *bucketTurn) firstQueries() []step {
	return []step{t.firstSearch(), t.show("first lookup", t.exchangeAt(0).ResponseID), t.usagePage("first Usage")}
}

func (t *bucketTurn) measureDirectory(ctx context.Context) error {
	for _, query := range t.firstQueries() {
		if err := t.serve(ctx, t.inDirectory, query); err != nil {
			return err
		}
	}
	return nil
}

func (t *bucketTurn) measureErase(ctx context.Context) error {
	erase := t.command("a person", "", "erase", personCondition(t.chats), "--yes", "--allow-anonymous=all")
	count := step{"count afterwards", func(ctx context.Context, s *server) (string, error) {
		answer, err := get(ctx, s.uiURL+"/api/v1/count")
		if err != nil {
			return "", err
		}
		var count struct{ Exchanges int }
		if want := t.chats.Count - personRows; json.Unmarshal([]byte(answer), &count) != nil || count.Exchanges != want {
			return "", fmt.Errorf("got %.200q, want %d exchanges", answer, want)
		}
		return "", nil
	}}
	return t.serve(ctx, t.inBucket, withoutAnswer(erase), count)
}

// withoutAnswer is for a step whose output is prose, which two builds may word differently.
func withoutAnswer(original step) step {
	return step{original.name, func(ctx context.Context, s *server) (string, error) {
		_, err := original.run(ctx, s)
		return "", err
	}}
}

// measureLiveTab loads the first page twice, because a slow first load lengthens the intervals. Then the page polls.
func (t *bucketTurn) measureLiveTab(ctx context.Context) error {
	parts := []*livePart{{id: "exchanges"}, {id: "total"}, {id: "charts"}}
	load := func(ctx context.Context, s *server) (string, error) {
		page, err := get(ctx, s.uiURL)
		if err != nil {
			return "", err
		}
		var group errgroup.Group
		for _, part := range parts {
			part.update(page)
			if part.loadsLater {
				group.Go(func() error { return part.load(ctx, s) })
			}
		}
		return listRow.FindString(page), group.Wait()
	}
	watch := func(ctx context.Context, s *server) (string, error) {
		var group errgroup.Group
		for _, part := range parts {
			group.Go(func() error { return part.watch(ctx, s, t.watchTime) })
		}
		return "", group.Wait()
	}
	return t.serve(ctx, t.inBucket,
		step{"first page", load}, step{"page again", load}, step{"polls of " + t.watchTime.String(), watch})
}

// livePart is an element of the first page that htmx refreshes.
type livePart struct {
	id, path   string
	loadsLater bool
	interval   time.Duration
}

// update reads the element's attributes, if the HTML has the element. The server adapts the interval to its speed.
func (p *livePart) update(page string) {
	element := regexp.MustCompile(`id="` + p.id + `"[^>]*hx-get="([^"]+)"[^>]*hx-trigger="(load)?(?:[^"]*every (\w+))?`)
	if match := element.FindStringSubmatch(page); match != nil {
		p.path, p.loadsLater = html.UnescapeString(match[1]), match[2] != ""
		p.interval, _ = time.ParseDuration(match[3]) // watch reports a missing interval.
	}
}

func (p *livePart) load(ctx context.Context, s *server) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.uiURL+p.path, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Hx-Request", "true")
	page, err := do(request)
	p.update(page)
	return err
}

func (p *livePart) watch(ctx context.Context, s *server, duration time.Duration) error {
	start, polls := time.Now(), 0
	for due := p.interval; due <= duration; due += p.interval {
		if p.interval == 0 {
			return fmt.Errorf("the page does not poll #%s", p.id)
		}
		time.Sleep(due - time.Since(start))
		if err := p.load(ctx, s); err != nil {
			return err
		}
		polls++
	}
	time.Sleep(duration - time.Since(start))
	log.Printf("#%s was polled %d times, at last every %s", p.id, polls, p.interval)
	return nil
}

// measureScores sends two score events whose requests are not stored.
func (t *bucketTurn) measureScores(ctx context.Context) error {
	// The server begins its search within searchDelay, and then pauses for pauseFactor times the search's duration.
	const searchDelay, pauseFactor = 7 * time.Second, 4

	var searchTime time.Duration
	score := func(name, id string) step {
		wait := waitStep(name, searchDelay)
		return step{wait.name, func(ctx context.Context, s *server) (string, error) {
			start := time.Now()
			defer func() { searchTime = time.Since(start) - quietTime }()
			if err := postScore(ctx, s, id); err != nil {
				return "", err
			}
			return wait.run(ctx, s)
		}}
	}
	pause := step{"pause", func(context.Context, *server) (string, error) {
		time.Sleep(pauseFactor * searchTime)
		return "", nil
	}}
	return t.serve(ctx, t.inBucket, score("first score", "absent-1"), pause, score("second score", "absent-2"))
}

func postScore(ctx context.Context, s *server, id string) error {
	body := strings.NewReader(fmt.Sprintf(`{"exchange": %q, "name": "helpful", "value": 1}`, id))
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.eventsURL, body)
	if err != nil {
		return err
	}
	request.Header = http.Header{
		"Content-Type": {"application/json"}, "Ce-Specversion": {"1.0"}, "Ce-Id": {id}, "Ce-Source": {"benchmark"},
		"Ce-Type": {"io.kubeflow.serving.inference.score"},
	}
	_, err = do(request)
	return err
}

// measureFlush measures a shutdown that flushes one exchange of each team.
func (t *bucketTurn) measureFlush(ctx context.Context) error {
	flags, err := t.resetStorage(ctx, t.inBucket)
	if err != nil {
		return err
	}
	chats := traffic.Chats{Count: t.chats.Count, Start: time.Now().Add(-time.Hour), Teams: t.chats.Teams}
	chats.Interval = time.Millisecond
	firstByTeam := map[string]*table.Exchange{}
	for x := range chats.Exchanges(t.corpus) {
		if x.RequestSequence == 1 {
			firstByTeam[x.Service] = x
		}
		if len(firstByTeam) == chats.Teams {
			break
		}
	}

	var readMeter func() figures
	var cpuBefore time.Duration
	used, err := t.withServer(ctx, t.path("volume"), func(s *server) error {
		if _, err := send(ctx, s.eventsURL, maps.Values(firstByTeam), chatSenders); err != nil {
			return err
		}
		err := s.waitUntilIdle(ctx)
		readMeter, cpuBefore = t.startMeter(), s.cpuTime()
		return err
	}, flags...)
	if err != nil {
		return err
	}
	measured := readMeter()
	used.cpu -= cpuBefore
	if added := len(parquetFiles(t.minioDir("copy"))) - len(parquetFiles(t.tableDir())); added != chats.Teams {
		err = fmt.Errorf("the flush added %d files, want %d", added, chats.Teams)
	}
	t.record("shutdown with a row of each team", measured, used, "", err)
	return nil
}

// measureIdle scrapes a server twice in each watchTime. It flushes first, so that compaction has a day to look at.
func (t *bucketTurn) measureIdle(ctx context.Context) error {
	const scrapes = 10

	if err := t.measureFlush(ctx); err != nil {
		return err
	}
	scrape := func(ctx context.Context, s *server) (string, error) {
		_, err := get(ctx, s.eventsURL+"/metrics")
		return "", err
	}
	watch := func(ctx context.Context, s *server) (string, error) {
		for range scrapes {
			time.Sleep(t.watchTime / 2)
			if _, err := scrape(ctx, s); err != nil {
				return "", err
			}
		}
		return "", nil
	}
	return t.measure(ctx, []string{bucketFlag(slowMinioAddress, "copy")},
		step{"first scrape", scrape}, step{fmt.Sprint("scrapes of ", scrapes*t.watchTime/2), watch})
}

// measureDrift measures the first of the hourly drift checks, which begins a minute after the start.
func (t *bucketTurn) measureDrift(ctx context.Context) error {
	flags, err := t.resetStorage(ctx, t.inBucket)
	if err != nil {
		return err
	}
	return t.measure(ctx, append(flags, "--drift-interval=1h"), waitStep("first check", time.Minute))
}

// measurePeers repeats the first search with other engines, on the files of the build.
func (t *bucketTurn) measurePeers(ctx context.Context) error {
	if _, err := t.resetStorage(ctx, t.inBucket); err != nil {
		return err
	}
	word, id := t.chats.Needle()
	for _, peer := range bucketPeers {
		readMeter := t.startMeter()
		output, _, err := execute(ctx, "python3", "-B", "test/performance/tablebench/bucket_peers.py",
			peer, "http://"+slowMinioAddress, bucketName+"/copy/requests", word, id)
		measured := readMeter()
		if err == nil {
			err = json.Unmarshal([]byte(output), &measured)
		}
		t.report.add(t.task+": "+peer, t.name, measured, err)
	}
	return nil
}
