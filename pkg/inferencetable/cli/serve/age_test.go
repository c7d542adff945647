/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package serve

import (
	"context"
	"fmt"
	"html"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"uuid"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// today is the last day of the tables below.
var today = time.Date(2026, 12, 21, 0, 0, 0, 0, time.UTC)

// countingBucket counts the files of exchanges that are listed and opened, by their age in days.
type countingBucket struct {
	objstore.Storage

	mu    sync.Mutex
	usage bucketUsage
}

type bucketUsage struct {
	Listed, Opened [365]int
	// Listings counts the calls that list anything.
	Listings int
}

// openedDays returns the ages of the days whose files were opened.
func (u bucketUsage) openedDays() []int {
	return bucketUsage{Opened: u.Opened}.days()
}

// days returns the ages of the days that were touched.
func (u bucketUsage) days() []int {
	var ages []int
	for age := range u.Listed {
		if u.Listed[age]+u.Opened[age] > 0 {
			ages = append(ages, age)
		}
	}
	return ages
}

func (b *countingBucket) List(ctx context.Context, prefix string) ([]objstore.Object, error) {
	return b.ListFiltered(ctx, prefix, func(string) bool { return true })
}

func (b *countingBucket) ListFiltered(
	ctx context.Context, prefix string, keep func(string) bool,
) ([]objstore.Object, error) {
	b.countListing()
	objects, err := b.Storage.(objstore.FilteredLister).ListFiltered(ctx, prefix, keep)
	for _, object := range objects {
		b.count(&b.usage.Listed, object)
	}
	return objects, err
}

func (b *countingBucket) ListDirectories(ctx context.Context, prefix string) ([]string, error) {
	b.countListing()
	return b.Storage.ListDirectories(ctx, prefix)
}

func (b *countingBucket) countListing() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.usage.Listings++
}

func (b *countingBucket) Open(ctx context.Context, object objstore.Object) (objstore.Reader, error) {
	b.count(&b.usage.Opened, object)
	return b.Storage.Open(ctx, object)
}

func (b *countingBucket) count(counts *[365]int, object objstore.Object) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if name, err := block.ParseName(object.Name); err == nil {
		day := name.Days()[0]
		counts[today.Sub(day)/(24*time.Hour)]++
	}
}

// take returns the counts since the last call.
func (b *countingBucket) take() bucketUsage {
	b.mu.Lock()
	defer b.mu.Unlock()
	usage := b.usage
	b.usage = bucketUsage{}
	return usage
}

// newCountedTable returns the options of an empty table.
func newCountedTable(t *testing.T) (embedded.Options, *countingBucket) {
	dir := t.TempDir()
	bucket := &countingBucket{Storage: objstore.NewDirectory(dir, fsync.None{})}
	return embedded.Options{DB: db.Options{Dir: dir, Bucket: bucket, Syncer: fsync.None{}, TeamBy: "team"}}, bucket
}

// addDays adds two files a day, each of 40 conversations with two turns. To save time, only the files of the latest
// daysWithRows have any bytes.
func addDays(t *testing.T, bucket objstore.Storage, days, daysWithRows int) {
	t.Helper()
	for age := range days {
		for _, team := range []string{"risk", "ads"} {
			var rows rowset.Rows
			for i := range 80 {
				rows = append(rows, &table.Exchange{
					Time:          table.NewTimestamp(today.AddDate(0, 0, -age).Add(time.Duration(i) * time.Minute)),
					CorrelationID: fmt.Sprint(team, age, "-", i), ConversationID: fmt.Sprint(team, age, "-", i/2),
					Namespace: "shop", Service: "chat", Input: "an invoice", Metadata: map[string]string{"team": team},
				})
			}
			times := table.TimeRange{Min: rows[0].Time, Max: rows[len(rows)-1].Time}
			name := block.NewName(block.Tenant{Namespace: "shop", TeamBy: "team", Team: team}, times, uuid.UUID{1})
			err := bucket.Create(t.Context(), name.String(), func(w io.Writer) error {
				if age >= daysWithRows {
					return nil
				}
				return block.Write(t.Context(), w, table.RequestFile, rows, rowset.AllRows(rows))
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}

func openServer(t *testing.T, options embedded.Options) *embedded.Server {
	t.Helper()
	opened, err := embedded.Open(options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { opened.Close() })
	return opened
}

// browse gets a page, and then the URLs in it that the first group of a pattern matches.
func browse(t *testing.T, handler http.Handler, target, pattern string) {
	t.Helper()
	response := httptest.NewRecorder()
	handler.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "http://localhost"+target, nil))
	if response.Code != http.StatusOK {
		t.Fatalf("%s: got status %d: %s", target, response.Code, response.Body)
	}
	if pattern == "" {
		return
	}
	links := regexp.MustCompile(pattern).FindAllStringSubmatch(response.Body.String(), 10)
	if len(links) == 0 {
		t.Fatalf("%s has no link like %s", target, pattern)
	}
	for _, link := range links {
		browse(t, handler, html.UnescapeString(link[1]), "")
	}
}

func TestQueriesDoNotPayForTheAgeOfTheTable(t *testing.T) {
	tests := []struct {
		// follows matches the links to follow from the requested page.
		request, follows string
		mayOpenAges      []int
	}{
		{request: "/", follows: `hx-get="([^"]*)"`, mayOpenAges: []int{0, 1}},
		{request: "/", follows: `href="(/conversation/[^"]*)"`, mayOpenAges: []int{0, 1}},
		{request: "/?since=all", follows: `rel="next" href="([^"]*)"`, mayOpenAges: []int{0, 1, 2}},
		{request: "/?search=invoice", follows: `href="(/exchange/[^"#]*)`, mayOpenAges: []int{0, 1}},
		{request: "/?since=2026-12-16&until=2026-12-17", follows: `hx-get="([^"]*)"`, mayOpenAges: []int{5}},
		{request: "/api/v1/exchanges?_limit=5", mayOpenAges: []int{0}},
		{request: "/api/v1/search?_limit=5&search=invoice&team!=ads", mayOpenAges: []int{0}},
		{request: "/api/v1/count?since=2026-12-16&until=2026-12-17&team!=ads", mayOpenAges: []int{5}},
		{request: "/api/v1/metadata-keys?since=2026-12-16&until=2026-12-17", mayOpenAges: []int{5}},
	}
	usages := make(map[int][]bucketUsage)
	for _, days := range []int{60, 365} {
		options, bucket := newCountedTable(t)
		addDays(t, bucket, days, 10)
		options.DB.Now = func() time.Time { return today.Add(12 * time.Hour) }
		handler := openServer(t, options).UIHandler(access.Guard{})

		for _, test := range tests {
			browse(t, handler, test.request, test.follows)
			usage := bucket.take()
			isUnwanted := func(age int) bool { return !slices.Contains(test.mayOpenAges, age) }
			if got := usage.openedDays(); slices.ContainsFunc(got, isUnwanted) {
				t.Errorf("%d days: %s %s: opened the ages %v, want at most %v",
					days, test.request, test.follows, got, test.mayOpenAges)
			}
			if got := usage.days(); len(got) == 0 || slices.Max(got) >= today.Day() {
				t.Errorf("%d days: %s %s: touched the ages %v, want some of this month", days, test.request, test.follows, got)
			}
			usages[days] = append(usages[days], usage)
		}
	}
	if diff := cmp.Diff(usages[60], usages[365]); diff != "" {
		t.Errorf("bucket operations (-60 days +365 days):\n%s", diff)
	}
}

// idleListener gets no connections.
type idleListener struct {
	net.Listener
	ctx context.Context
}

func (l idleListener) Accept() (net.Conn, error) {
	<-l.ctx.Done()
	return nil, net.ErrClosed
}

func (idleListener) Close() error   { return nil }
func (idleListener) Addr() net.Addr { return &net.TCPAddr{} }

func TestIdleServerDoesNotPayForTheAgeOfTheTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(today.Add(12 * time.Hour)))
		options, bucket := newCountedTable(t)
		options.DB.RetentionDays = 400

		// serve starts a server, lets it idle, and checks that it has touched no day.
		serve := func(when string, duration time.Duration) {
			opened := openServer(t, options)
			defer opened.Close()
			ctx, cancel := context.WithCancel(t.Context())
			var serving sync.WaitGroup
			defer serving.Wait()
			defer cancel()
			listeners := server.Listeners{Events: idleListener{ctx: ctx}, UI: idleListener{ctx: ctx}}
			serving.Go(func() { _ = opened.Serve(ctx, listeners) })

			time.Sleep(duration)
			if got := len(bucket.take().days()); got != 0 {
				t.Errorf("%s: touched %d days, want none", when, got)
			}
		}

		serve("first start", 10*time.Minute)
		addDays(t, bucket, 365, 0)
		serve("restart", 3*time.Hour)
	})
}
