/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/cloudbucket"
	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/s3test"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/wholetable"
)

const (
	childDirEnv    = "SIDENOTE_TEST_TABLE_DIR"
	childBucketEnv = "SIDENOTE_TEST_TABLE_BUCKET"
	retentionDays  = 5
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(childDirEnv); dir != "" {
		go func() {
			_, _ = io.Copy(io.Discard, os.Stdin) // It ends with the parent, even if that crashes.
			os.Exit(1)
		}()
		fmt.Fprintln(os.Stderr, serveTable(dir, os.Getenv(childBucketEnv)))
		os.Exit(1)
	}
	os.Exit(m.Run())
}

func retainingOptions(dir string, bucket objstore.Storage) db.Options {
	return db.Options{Dir: dir, Bucket: bucket, Syncer: fsync.None{}, RetentionDays: retentionDays}
}

// serveTable prints its address. It flushes and merges all the time, and applies retention once.
func serveTable(dir, bucketURL string) error {
	ctx := context.Background()
	bucket, err := cloudbucket.Open(ctx, bucketURL)
	if err != nil {
		return err
	}
	server, err := embedded.Open(embedded.Options{DB: retainingOptions(dir, bucket)})
	if err != nil {
		return err
	}
	// Run would merge a past day only when it gets no more rows.
	for _, task := range []func(context.Context) error{server.DB.Flush, server.DB.Compact} {
		go func() {
			for range time.Tick(20 * time.Millisecond) {
				_ = task(ctx) // The bucket may be down.
			}
		}()
	}
	go func() { _ = passHours(ctx, server.DB) }()

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Println(listener.Addr())
	mux := http.NewServeMux()
	mux.Handle("POST /{$}", server.EventHandler())
	mux.Handle("/", server.UIHandler(access.Guard{}))
	return http.Serve(listener, mux)
}

// passHours completes interrupted erasures, applies retention, and purges what earlier processes have deleted.
func passHours(ctx context.Context, database *db.DB) error {
	return errors.Join(database.Tick(ctx, 0), database.Tick(ctx, time.Hour), database.Tick(ctx, 2*time.Hour))
}

// A table server is killed again and again while it receives, flushes, merges, erases, applies retention and answers
// queries. Its bucket keeps old versions, and is down now and then.
func TestKilledTableStoresEachExchangeOnce(t *testing.T) {
	const (
		rounds         = 12
		eventsPerRound = 30
		maxRequests    = 250
	)
	k := &killTest{t: t, server: s3test.Start(t), dir: t.TempDir()}
	k.server.EnableVersioning()
	k.today = &sender{name: "today", time: time.Now()}
	k.yesterday = &sender{name: "yesterday", time: rowTime}
	k.victim = &sender{name: "victim", time: rowTime}
	k.expired = &sender{name: "expired", time: rowTime.AddDate(0, 0, -2*retentionDays)}
	senders := []*sender{k.today, k.yesterday, k.victim, k.expired}

	for round := 0; round < rounds && !t.Failed(); round++ {
		k.server.Down.Store(round%4 == 1)
		child := startTable(t, k.dir, k.server.URL())
		store := api.NewClient(child.url)
		var running sync.WaitGroup
		for _, s := range senders {
			running.Go(func() {
				_ = s.sendUntil(child.url, s.acknowledged.Load()+eventsPerRound) // It fails after the kill.
			})
		}
		// Some rounds begin without a kill, or a busy machine might never finish anything.
		for erased := k.erased; round%4 == 2 && k.erased == erased; {
			must(t, errors.Join(k.query(store), k.erase(store)))
		}
		k.runUntilKilled(child, rand.Int64N(maxRequests))
		running.Wait()
	}

	// The senders retry what was not acknowledged, and complete their last exchange. The victim keeps one.
	child := startTable(t, k.dir, k.server.URL())
	for _, s := range senders {
		must(t, s.sendUntil(child.url, s.acknowledged.Load()/2*2+4))
	}
	must(t, k.erase(api.NewClient(child.url)))
	child.kill()
	if !k.hasMerged {
		t.Error("no killed server has merged files")
	}
	k.checkFinalBucket()
}

// killTest knows what a table has to contain.
type killTest struct {
	t      *testing.T
	server *s3test.Server
	dir    string

	today, yesterday, victim, expired *sender
	// erased counts the victim's first exchanges, which are erased. The erasure of the next one may have begun.
	erased    int64
	hasMerged bool
}

// keptIDs returns the acknowledged exchanges that neither an erasure nor retention may have removed.
func (k *killTest) keptIDs() []string {
	var ids []string
	for s, first := range map[*sender]int64{k.today: 0, k.yesterday: 0, k.victim: k.erased + 1} {
		for number := first; number < s.acknowledged.Load()/2; number++ {
			ids = append(ids, s.id(number))
		}
	}
	return ids
}

// runUntilKilled queries and erases, and kills the server after some requests to the bucket. Every step of a change is
// a request, so the kill can hit each.
func (k *killTest) runUntilKilled(child *tableProcess, requests int64) {
	lastRequest := k.server.Requests.Load() + requests
	k.server.OnRequest.Store(new(func() {
		if k.server.Requests.Load() > lastRequest {
			child.kill()
		}
	}))
	defer k.server.OnRequest.Store(nil)
	defer child.kill()

	for !child.isKilled.Load() {
		operation := []func(wholetable.Erasable) error{k.query, k.erase}[rand.IntN(2)]
		if err := operation(api.NewClient(child.url)); !k.server.Down.Load() && !child.isKilled.Load() {
			must(k.t, err)
		}
	}
}

func (k *killTest) query(store wholetable.Erasable) error {
	kept := k.keptIDs()
	counts := make(map[string]int)
	for x, err := range store.Select(k.t.Context(), table.Query{}) {
		if err != nil {
			return err
		}
		counts[x.CorrelationID]++
	}
	k.checkCounts("the query", counts, kept)
	return nil
}

// erase erases the victim's next exchange, if there is one.
func (k *killTest) erase(store wholetable.Erasable) error {
	if k.erased == k.victim.acknowledged.Load()/2 {
		return nil
	}
	filter := table.Filter{Where: map[string][]string{"correlation_id": {k.victim.id(k.erased)}}}
	result, err := store.Erase(k.t.Context(), erasure.Request{Filter: filter})
	if err != nil {
		return err
	}
	if len(result.Remains) > 0 || len(result.Unreadable) > 0 {
		k.t.Errorf("got the incomplete erasure %+v", result)
	}
	k.erased++
	k.checkErased("the versions", k.countInVersions())
	return nil
}

func (k *killTest) checkCounts(source string, counts map[string]int, kept []string) {
	for _, id := range kept {
		if counts[id] == 0 {
			k.t.Errorf("%s: %s is missing", source, id)
		}
	}
	for id, count := range counts {
		if count > 1 {
			k.t.Errorf("%s: got %s %d times", source, id, count)
		}
	}
	k.checkErased(source, counts)
}

func (k *killTest) checkErased(source string, counts map[string]int) {
	for number := range k.erased {
		if id := k.victim.id(number); counts[id] > 0 {
			k.t.Errorf("%s: got the erased exchange %s", source, id)
		}
	}
}

// countInVersions counts the copies of each exchange in all versions of all files.
func (k *killTest) countInVersions() map[string]int {
	counts := make(map[string]int)
	for key, content := range k.server.Versions() {
		name, err := block.ParseName(strings.TrimPrefix(key, "requests/"))
		if err != nil {
			continue
		}
		k.hasMerged = k.hasMerged || name.Kind() == block.KindMerged
		const copyName = "version.parquet"
		copies := objstore.NewDirectory(k.t.TempDir(), fsync.None{})
		must(k.t, copies.Create(k.t.Context(), copyName, objstore.WriteBytes(content)))
		opened, err := block.Open(k.t.Context(), copies, objstoretest.MustFind(k.t, copies, copyName))
		must(k.t, err)
		rows, err := opened.Read(k.t.Context(), rowset.AllRows(opened), table.AllColumns)
		must(k.t, errors.Join(err, opened.Close()))
		for _, x := range rows {
			counts[x.CorrelationID]++
			// Retention also deletes a request that waits for its response.
			isExpired := strings.HasPrefix(x.CorrelationID, k.expired.name)
			if !isExpired && (x.Request == "" || x.Response == "") {
				k.t.Errorf("%s: %s lacks a body", key, x.CorrelationID)
			}
		}
	}
	return counts
}

// checkFinalBucket lets a last table finish what the others have begun. No row then has a second copy in any version.
func (k *killTest) checkFinalBucket() {
	t := k.t
	bucket := openBucket(t, k.server.URL())
	database, err := db.Open(retainingOptions(k.dir, bucket))
	must(t, err)
	must(t, errors.Join(database.Flush(t.Context()), database.Compact(t.Context()), passHours(t.Context(), database)))
	must(t, database.Close())

	counts := k.countInVersions()
	kept := append(k.keptIDs(), k.victim.id(k.erased))
	k.checkCounts("the versions", counts, kept)
	if len(counts) != len(kept) {
		t.Errorf("got %d requests in the versions, want %d and no expired one", len(counts), len(kept))
	}
}

// tableProcess runs serveTable.
type tableProcess struct {
	url *url.URL
	// kill returns once the process has ended, and sets isKilled before that.
	kill     func()
	isKilled atomic.Bool
}

func startTable(t *testing.T, dir, bucketURL string) *tableProcess {
	t.Helper()
	child := exec.CommandContext(t.Context(), os.Args[0])
	child.Env = append(os.Environ(), childDirEnv+"="+dir, childBucketEnv+"="+bucketURL)
	child.Stderr = os.Stderr
	_, err := child.StdinPipe()
	must(t, err)
	output, err := child.StdoutPipe()
	must(t, err)
	must(t, child.Start())
	process := new(tableProcess)
	process.kill = sync.OnceFunc(func() {
		process.isKilled.Store(true)
		_ = child.Process.Kill()
		_ = child.Wait()
	})
	t.Cleanup(process.kill)

	address, err := bufio.NewReader(output).ReadString('\n')
	must(t, err)
	process.url = &url.URL{Scheme: "http", Host: strings.TrimSpace(address)}
	return process
}

// sender sends a request event and a response event in turn.
type sender struct {
	name string
	// time is the time of all its exchanges.
	time time.Time
	// acknowledged counts events.
	acknowledged atomic.Int64
}

func (s *sender) id(number int64) string {
	return s.name + "-" + strconv.FormatInt(number, 10)
}

// sendUntil stops at the first event that is not acknowledged. The next call begins with that event.
func (s *sender) sendUntil(server *url.URL, total int64) error {
	for next := s.acknowledged.Load(); next < total; next = s.acknowledged.Add(1) {
		correlationID := s.id(next / 2)
		kind := []string{"request", "response"}[next%2]
		request, err := http.NewRequest(http.MethodPost, server.String(), strings.NewReader("{}"))
		if err != nil {
			return err
		}
		request.Header = http.Header{
			"Content-Type":     {"application/json"},
			"Ce-Specversion":   {"1.0"},
			"Ce-Id":            {correlationID + "-" + kind},
			"Ce-Source":        {"my-model-predictor"},
			"Ce-Time":          {s.time.Format(time.RFC3339)},
			"Ce-Type":          {"io.kubeflow.serving.inference." + kind},
			"Ce-Correlationid": {correlationID},
			"Ce-Namespace":     {"default"},
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		_, _ = io.Copy(io.Discard, response.Body)
		response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("got status %d", response.StatusCode)
		}
	}
	return nil
}
