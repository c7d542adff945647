//go:build stores

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package stores_test runs the table server's binary on the real stores that run.sh starts.
package stores_test

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// These are the URLs of docs/table/install.md and docs/table/scale-out.md.
const (
	minioQuery  = "?region=us-east-1&use_path_style=true&endpoint=http://127.0.0.1:9000"
	garageQuery = "?region=garage&use_path_style=true&endpoint=http://127.0.0.1:3900"
	azureQuery  = "?protocol=http&localemu=true&domain=127.0.0.1:10000"
	fixtureURL  = "http://127.0.0.1:8181?s3.endpoint=http://127.0.0.1:9000"
)

// Each user's name is also in the body of their requests.
const expiredUser, erasedUser, keptUser = "user-to-expire", "user-to-erase", "user-to-keep"

// foreignKey belongs to another data set in the bucket, and looks expired.
const foreignKey = "day=2020-01-01/orders"

var installDir = flag.String("installed", "", "absolute `directory` into which make stores has installed the programs")

func TestLifecycle(t *testing.T) {
	for name, test := range map[string]struct {
		scheme, query, catalog string
		hasVersions            bool
		servers                int
	}{
		"minio-versions": {scheme: "s3", query: minioQuery, hasVersions: true, servers: 1},
		"garage":         {scheme: "s3", query: garageQuery, servers: 1},
		"google":         {scheme: "gs", hasVersions: true, servers: 1},
		"azure":          {scheme: "azblob", query: azureQuery, servers: 1},
		"fixture":        {scheme: "s3", query: minioQuery, hasVersions: true, catalog: fixtureURL, servers: 2},
	} {
		t.Run(name, func(t *testing.T) {
			bucket := createBucket(t, test.scheme, name, test.query, test.hasVersions)
			var servers []*server
			for shard := range test.servers {
				servers = append(servers, newServer(t, name, shard, fmt.Sprint("--tables=", test.servers),
					"--bucket="+test.scheme+"://"+name+"/ml/sidenote"+test.query, "--catalog="+test.catalog))
			}
			runLifecycle(t, bucket, servers)
		})
	}
}

func runLifecycle(t *testing.T, bucket *bucket, servers []*server) {
	const flushes = 3
	rowsPerUser := flushes * len(servers)
	waitForUsers := func(users int) {
		t.Helper()
		for _, s := range servers {
			agenttest.Eventually(t, fmt.Sprint("the rows of ", users, " users"), func() bool {
				return s.count() == users*rowsPerUser
			})
		}
	}

	t.Log("flushing")
	for _, s := range servers {
		s.start()
	}
	year, month, _ := time.Now().UTC().Date()
	// The rows are of an ended month, so that retention and the erasure have to rewrite the month's file.
	noonOf := func(day int) time.Time { return time.Date(year, month-1, day, 12, 0, 0, 0, time.UTC) }
	for range flushes {
		for _, s := range servers {
			s.send(expiredUser, noonOf(10))
			s.send(erasedUser, noonOf(20))
			s.send(keptUser, noonOf(20))
		}
		for _, s := range servers {
			agenttest.Eventually(t, "a flush", func() bool {
				return strings.Contains(s.get(s.eventsAddress+"/metrics"), "\nsidenote_table_head_rows 0\n")
			})
		}
	}

	t.Log("compacting")
	for _, user := range []string{expiredUser, erasedUser} {
		agenttest.Eventually(t, "a merged file with all flushes of each server", func() bool {
			merged := 0
			for name, rows := range bucket.find(user) {
				if rows == flushes && strings.Contains(name, ".10T120000-20T120000.") {
					merged++
				}
			}
			return merged >= len(servers)
		})
	}

	t.Log("restarting")
	for _, s := range servers {
		s.stop()
		s.start()
	}
	waitForUsers(3)

	t.Log("expiring")
	bucket.takeSnapshots()
	for _, s := range servers {
		s.stop()
		s.start(fmt.Sprintf("--retention=%dd", time.Since(noonOf(15))/(24*time.Hour)))
		// Take turns. A purge postpones the fresh files that another server is deleting at that moment, for minutes.
		agenttest.Eventually(t, "the end of retention", func() bool {
			return s.count() == 2*rowsPerUser && !s.hasDuePurges()
		})
	}
	waitForUsers(2)
	agenttest.Eventually(t, "a purge of the expired day", func() bool { return len(bucket.find(expiredUser)) == 0 })

	t.Log("erasing")
	args := []string{"erase", "--yes", "--where=user_id=" + erasedUser}
	for _, s := range servers {
		args = append(args, "--from=http://"+s.uiAddress)
	}
	if output, err := command(t, args...).CombinedOutput(); err != nil {
		t.Fatalf("erase: %v: %s", err, output)
	}
	if remains := bucket.find(erasedUser); len(remains) > 0 {
		t.Errorf("the erased user is still in %v", remains)
	}
	waitForUsers(1)
	if len(bucket.find(foreignKey)) != 1 {
		t.Error("the file of another data set is gone")
	}
}

// server is a process of the real binary. The network namespace keeps its ports free.
type server struct {
	t                             *testing.T
	dir, eventsAddress, uiAddress string
	args                          []string
	log                           *os.File
	process                       *exec.Cmd
}

func newServer(t *testing.T, name string, shard int, flags ...string) *server {
	log, err := os.Create(filepath.Join(*installDir, "run", fmt.Sprintf("table-%s-%d.log", name, shard)))
	check(t, err)
	s := &server{
		t: t, log: log, dir: t.TempDir(),
		eventsAddress: fmt.Sprint("127.0.0.1:", 8080+shard), uiAddress: fmt.Sprint("127.0.0.1:", 9080+shard),
	}
	s.args = append([]string{
		"table", "--dir=" + s.dir, fmt.Sprint("--shard=", shard), "--flush-interval=1s", "--drift-interval=0",
		"--listen=" + s.eventsAddress, "--ui-address=" + s.uiAddress, "--ui-token=false",
	}, flags...)
	t.Cleanup(func() {
		if s.process != nil {
			_ = s.process.Wait() // The test's context has killed it.
		}
		log.Close()
	})
	return s
}

func command(t *testing.T, args ...string) *exec.Cmd {
	return exec.CommandContext(t.Context(), filepath.Join(*installDir, "sidenote-table"), args...)
}

func (s *server) start(flags ...string) {
	s.process = command(s.t, append(s.args, flags...)...)
	s.process.Stderr = s.log
	check(s.t, s.process.Start())
	agenttest.Eventually(s.t, "a start: see "+s.log.Name(), func() bool { return s.count() >= 0 })
}

func (s *server) stop() {
	check(s.t, errors.Join(s.process.Process.Signal(syscall.SIGTERM), s.process.Wait()))
}

func (s *server) hasDuePurges() bool {
	state, err := os.ReadFile(filepath.Join(s.dir, "state.json"))
	check(s.t, err)
	return strings.Contains(string(state), `"purges"`)
}

// get returns the body, or the text of an error.
func (s *server) get(target string) string {
	response, err := http.Get("http://" + target)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	check(s.t, err)
	return string(body)
}

// count returns -1 if the server cannot count its exchanges.
func (s *server) count() int {
	result := struct{ Exchanges int }{Exchanges: -1}
	_ = json.Unmarshal([]byte(s.get(s.uiAddress+"/api/v1/count")), &result)
	return result.Exchanges
}

func (s *server) send(user string, at time.Time) {
	id := rand.Text()
	for _, kind := range []table.EventKind{table.KindRequest, table.KindResponse} {
		body := strings.NewReader(fmt.Sprintf(`{"instances": [%q]}`, user))
		request, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, "http://"+s.eventsAddress, body)
		check(s.t, err)
		request.Header.Set("Content-Type", "application/json")
		for name, value := range map[string]string{
			"specversion": "1.0", "id": id + string(kind), "type": "io.kubeflow.serving.inference." + string(kind),
			"source": "model", "time": at.Format(time.RFC3339), "correlationid": id, "namespace": "team-a", "userid": user,
		} {
			request.Header.Set("Ce-"+name, value)
		}
		response, err := http.DefaultClient.Do(request)
		check(s.t, err)
		response.Body.Close()
		if response.StatusCode != http.StatusOK {
			s.t.Fatalf("got status %s for an event", response.Status)
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
