/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/cloudbucket"
	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/s3test"
	"github.com/sidenote-dev/sidenote/pkg/server/ingest"
	"github.com/sidenote-dev/sidenote/pkg/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	childDirEnv    = "SIDENOTE_TEST_TABLE_DIR"
	childBucketEnv = "SIDENOTE_TEST_TABLE_BUCKET"
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(childDirEnv); dir != "" {
		fmt.Fprintln(os.Stderr, serveTable(dir, os.Getenv(childBucketEnv)))
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// serveTable prints the address at which it receives events, and flushes all the time.
func serveTable(dir, bucketURL string) error {
	bucket, err := cloudbucket.Open(context.Background(), bucketURL)
	if err != nil {
		return err
	}
	pipeline, err := ingest.NewPipeline(ingest.PipelineOptions{})
	if err != nil {
		return err
	}
	database, err := db.Open(db.Options{
		Dir:           dir,
		Bucket:        bucket,
		Syncer:        fsync.None{},
		FlushInterval: 5 * time.Millisecond,
		FinalizeRow:   pipeline.FinalizeRow,
	})
	if err != nil {
		return err
	}
	go database.Run(context.Background())

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Println(listener.Addr())
	return http.Serve(listener, ingest.NewHandler(ingest.Options{Appender: database, Pipeline: pipeline}))
}

// A table server is killed again and again while it receives and flushes, and its bucket is down now and then.
func TestKilledTableStoresEachExchangeOnce(t *testing.T) {
	const (
		rounds         = 9
		eventsPerRound = 150
	)
	server := s3test.Start(t)
	dir := t.TempDir()
	senders := make([]sender, 4)
	for i := range senders {
		senders[i].name = "sender" + strconv.Itoa(i)
	}

	for round := range rounds {
		server.Down.Store(round%3 == 1)
		url, kill := startTable(t, dir, server.URL())
		// The first sender that is done kills the server under the others.
		var running sync.WaitGroup
		for i := range senders {
			running.Go(func() {
				defer kill()
				_ = senders[i].sendUntil(url, senders[i].acknowledged+eventsPerRound) // It fails after the kill.
			})
		}
		running.Wait()
	}

	// The senders retry what was not acknowledged, and complete their last exchange.
	url, kill := startTable(t, dir, server.URL())
	exchanges := 0
	for i := range senders {
		total := senders[i].acknowledged/2*2 + 2
		must(t, senders[i].sendUntil(url, total))
		exchanges += total / 2
	}
	kill()
	// Close flushes too, but with a time limit that a busy machine can exceed.
	restarted := openTable(t, dir, openBucket(t, server.URL()))
	must(t, restarted.Flush(t.Context()))
	must(t, restarted.Close())

	reader, err := db.OpenReadOnly("", openBucket(t, server.URL()))
	must(t, err)
	defer reader.Close()
	seen := map[string]bool{}
	for x, err := range reader.Select(t.Context(), table.Query{}) {
		must(t, err)
		if seen[x.CorrelationID] || x.Request == "" || x.Response == "" {
			t.Errorf("%s is in the bucket twice, or lacks a body", x.CorrelationID)
		}
		seen[x.CorrelationID] = true
	}
	if len(seen) != exchanges || exchanges < rounds*eventsPerRound/2 {
		t.Errorf("got %d of %d exchanges in the bucket", len(seen), exchanges)
	}
}

// startTable runs serveTable in a child process.
func startTable(t *testing.T, dir, bucketURL string) (url string, kill func()) {
	t.Helper()
	child := exec.CommandContext(t.Context(), os.Args[0])
	child.Env = append(os.Environ(), childDirEnv+"="+dir, childBucketEnv+"="+bucketURL)
	child.Stderr = os.Stderr
	output, err := child.StdoutPipe()
	must(t, err)
	must(t, child.Start())
	kill = sync.OnceFunc(func() {
		_ = child.Process.Kill()
		_ = child.Wait()
	})
	t.Cleanup(kill)

	address, err := bufio.NewReader(output).ReadString('\n')
	must(t, err)
	return "http://" + strings.TrimSpace(address), kill
}

// sender sends a request event and a response event in turn.
type sender struct {
	name         string
	acknowledged int
}

// sendUntil stops at the first event that is not acknowledged. The next call begins with that event.
func (s *sender) sendUntil(url string, total int) error {
	for ; s.acknowledged < total; s.acknowledged++ {
		correlationID := s.name + "-" + strconv.Itoa(s.acknowledged/2)
		kind := []string{"request", "response"}[s.acknowledged%2]
		request, err := http.NewRequest(http.MethodPost, url, strings.NewReader("{}"))
		if err != nil {
			return err
		}
		request.Header = http.Header{
			"Content-Type":     {"application/json"},
			"Ce-Specversion":   {"1.0"},
			"Ce-Id":            {correlationID + "-" + kind},
			"Ce-Source":        {"my-model-predictor"},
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
