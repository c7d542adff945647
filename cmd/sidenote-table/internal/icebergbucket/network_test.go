/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/iceberg-go/catalog"
	icebergio "github.com/apache/iceberg-go/io"
	icebergtable "github.com/apache/iceberg-go/table"
	"github.com/apache/iceberg-go/utils"
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/johannesboyne/gofakes3"
	"gocloud.dev/blob"
	"gocloud.dev/blob/s3blob"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/cloudbucket"
	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/s3test"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

const roundTrip = 30 * time.Millisecond

// slowNetwork connects servers to a catalog and a versioned bucket, on a simulated clock. Each request takes roundTrip,
// and computing takes no time. That clock stands still while a goroutine waits for a mutex, so requests that are sent
// under one take no time either: the journal's requests, and the reads of data files.
type slowNetwork struct {
	catalog.Catalog
	warehouse *warehouse
	s3        http.Handler
	// delaysReads makes the reads of data files take time too. No query may run then.
	delaysReads bool

	mu sync.Mutex
	// isThrottled, if set, decides whether the bucket refuses a measured request. inFlight counts the others.
	isThrottled func(inFlight int) bool
	inFlight    int
	counts      requestCounts
}

// requestCounts describes the requests whose context comes from [measured].
type requestCounts struct {
	all, expiries, throttled, maxInFlight int
}

type (
	measuredKey struct{}
	networkKey  struct{}
)

func measured(ctx context.Context) context.Context {
	return context.WithValue(ctx, measuredKey{}, true)
}

// withSlowNetwork runs a test in a synctest bubble, from noon on.
func withSlowNetwork(t *testing.T, test func(*testing.T, *slowNetwork)) {
	store := s3test.Start(t)
	store.EnableVersioning()
	// zstd's shared and pooled codecs have channels, which must not leave a bubble. Two collections empty a sync.Pool.
	blockContent(t, strings.Repeat("-", 1<<20))
	emptyPools := func() {
		runtime.GC()
		runtime.GC()
	}
	emptyPools()
	defer emptyPools()

	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(noon))
		n := &slowNetwork{s3: gofakes3.New(store.Backend).Server()}
		ctx := utils.WithAwsConfig(context.Background(), new(n.config()))
		fileIO, err := icebergio.LoadFS(ctx, map[string]string{"s3.endpoint": "http://s3"}, warehouseURL)
		must(t, err)
		n.Catalog = newMemoryCatalog(store, fileIO)
		n.warehouse = &warehouse{Catalog: n.Catalog, t: t, s3: store}
		test(t, n)
	})
}

// startServer opens one of the table servers that share the catalog and a fallback bucket.
func (n *slowNetwork) startServer(shard, servers int) server {
	t := n.warehouse.t
	ctx := context.WithValue(t.Context(), networkKey{}, n)
	shared, err := cloudbucket.Open(ctx, "slow://"+s3test.BucketName+"?prefix=shared")
	must(t, err)
	database, err := db.Open(db.Options{
		Dir: t.TempDir(), Syncer: fsync.None{}, TeamBy: "team", Servers: servers, Shard: shard, FlushInterval: time.Hour,
		Bucket: n.warehouse.connect(n, shared), Location: objstore.Location{Bucket: "shared", Catalog: "catalog"},
	})
	must(t, err)
	t.Cleanup(func() { database.Close() })
	must(t, database.AcquireOwnership(t.Context()))
	return server{DB: database, t: t}
}

// takeCounts returns the counts since its last call.
func (n *slowNetwork) takeCounts() requestCounts {
	n.mu.Lock()
	defer n.mu.Unlock()
	counts := n.counts
	n.counts = requestCounts{}
	return counts
}

type requestKind int

const (
	catalogRequest requestKind = iota
	expiryCommit
	bucketRequest
	dataFileRead
)

// send delays and counts a request. It returns false if the bucket refuses the request.
func (n *slowNetwork) send(ctx context.Context, kind requestKind) (isAccepted bool) {
	wait := func() {
		if kind != dataFileRead || n.delaysReads {
			time.Sleep(roundTrip)
		}
	}
	if ctx.Value(measuredKey{}) == nil {
		wait()
		return true
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	n.counts.all++
	if kind == expiryCommit {
		n.counts.expiries++
	}
	isToBucket := kind == bucketRequest || kind == dataFileRead
	if isToBucket && n.isThrottled != nil && n.isThrottled(n.inFlight) {
		n.counts.throttled++
		return false
	}
	n.inFlight++
	n.counts.maxInFlight = max(n.counts.maxInFlight, n.inFlight)
	n.mu.Unlock()
	wait()
	n.mu.Lock()
	n.inFlight--
	return true
}

// Do implements the HTTP client of Amazon's SDK.
func (n *slowNetwork) Do(r *http.Request) (*http.Response, error) {
	query := r.URL.Query()
	kind := bucketRequest
	if r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, objstore.Extension) {
		kind = dataFileRead
	}
	target := r.URL.Path + query.Get("prefix")
	isJournal := strings.Contains(target, "shared/") && !strings.Contains(target, "shared/"+objstore.RequestsName)

	response := httptest.NewRecorder()
	if !isJournal && !n.send(r.Context(), kind) {
		response.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprint(response, "<Error><Code>SlowDown</Code><Message>Please reduce your request rate.</Message></Error>")
		return response.Result(), nil
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}

	r = r.Clone(r.Context())
	if r.Body == nil {
		r.Body = http.NoBody
	}
	r.Header.Set("Content-Length", fmt.Sprint(r.ContentLength))
	// gofakes3 cannot continue a listing after a version that has been deleted meanwhile, so continue at its key.
	query.Del("version-id-marker")
	r.URL.RawQuery = query.Encode()
	n.s3.ServeHTTP(response, r)
	return response.Result(), nil
}

func (n *slowNetwork) LoadTable(ctx context.Context, id icebergtable.Identifier) (*icebergtable.Table, error) {
	n.send(ctx, catalogRequest)
	loaded, err := n.Catalog.LoadTable(ctx, id)
	if err != nil {
		return nil, err
	}
	return icebergtable.New(id, loaded.Metadata(), loaded.MetadataLocation(), loaded.FS, n), nil
}

func (n *slowNetwork) CommitTable(
	ctx context.Context, id icebergtable.Identifier,
	requirements []icebergtable.Requirement, updates []icebergtable.Update,
) (icebergtable.Metadata, string, error) {
	kind := expiryCommit
	if slices.ContainsFunc(updates, func(u icebergtable.Update) bool { return u.Action() == "add-snapshot" }) {
		kind = catalogRequest
	}
	n.send(ctx, kind)
	return n.Catalog.CommitTable(ctx, id, requirements, updates)
}

func (n *slowNetwork) config() aws.Config {
	return aws.Config{
		Region: s3test.Region, HTTPClient: n, Credentials: aws.AnonymousCredentials{},
		RequestChecksumCalculation: aws.RequestChecksumCalculationWhenRequired,
		ResponseChecksumValidation: aws.ResponseChecksumValidationWhenRequired,
	}
}

// slowOpener opens the URLs slow://BUCKET on the network in the context.
type slowOpener struct{}

func init() {
	blob.DefaultURLMux().RegisterBucket("slow", slowOpener{})
}

func (slowOpener) OpenBucketURL(ctx context.Context, location *url.URL) (*blob.Bucket, error) {
	client := s3.NewFromConfig(ctx.Value(networkKey{}).(*slowNetwork).config(), func(options *s3.Options) {
		options.BaseEndpoint = new("http://s3")
		options.UsePathStyle = true
	})
	return s3blob.OpenBucket(ctx, client, location.Host, nil)
}
