//go:build trino

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package trino_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	_ "github.com/apache/iceberg-go/io/gocloud"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/icebergbucket"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/test/lib/freeport"
)

const (
	numWorkers = 2
	// startTimeout only ends the wait for a program that does not start.
	startTimeout = 10 * time.Minute
)

var (
	installDir = flag.String("installed", "", "absolute `directory` into which make trino has installed the programs")
	httpClient = &http.Client{Timeout: time.Minute}

	// lab is shared by all tests, each of which has its own namespace in the catalog.
	lab environment
)

// environment is SeaweedFS, which has the bucket and the catalog, and Trino with two workers, all on loopback.
type environment struct {
	// dir has the data and the logs. It stays until the next run.
	dir                               string
	s3URL, catalogURL, coordinatorURL string
	workers                           []*process
	// started has every process that must end with the tests.
	started []*os.Process
}

func TestMain(m *testing.M) {
	flag.Parse()
	if *installDir == "" {
		log.Fatal("-installed is not set: run make trino")
	}
	lab.dir = filepath.Join(*installDir, "run")
	log.Printf("starting SeaweedFS and Trino, with logs in %s", lab.dir)
	defer lab.stop()
	for _, step := range []func() error{lab.prepare, lab.startCatalog, lab.startTrino} {
		if err := step(); err != nil {
			log.Panic(err)
		}
	}
	m.Run()
}

func (e *environment) stop() {
	for _, started := range e.started {
		_ = started.Kill() // A test may have killed it.
	}
}

func (e *environment) prepare() error {
	return errors.Join(
		os.RemoveAll(e.dir),
		os.MkdirAll(filepath.Join(e.dir, "seaweedfs"), 0o700),
		os.Setenv("PATH", filepath.Join(*installDir, "conda/bin")+":"+os.Getenv("PATH")),
		os.Unsetenv("JAVA_HOME"),
		os.Setenv("AWS_ACCESS_KEY_ID", "sidenote"),
		os.Setenv("AWS_SECRET_ACCESS_KEY", "sidenote-secret"),
		os.Setenv("AWS_RESPONSE_CHECKSUM_VALIDATION", "when_required"),
	)
}

func (e *environment) startCatalog() error {
	args := []string{
		"weed", "mini", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-dir=" + filepath.Join(e.dir, "seaweedfs"),
		"-s3.config=../../../../samples/analysts/identities.json", "-admin.ui=false", "-webdav=false",
		"-master.telemetry=false",
	}
	ports := map[string]string{"s3.port.iceberg": reservePort()}
	for _, component := range []string{"master", "filer", "volume", "s3", "admin"} {
		ports[component+".port"] = reservePort()
		ports[component+".port.grpc"] = reservePort()
	}
	for name, port := range ports {
		args = append(args, "-"+name+"="+port)
	}
	if err := (&process{name: "seaweedfs", args: args}).start(); err != nil {
		return err
	}
	catalog := &url.URL{Scheme: "http", Host: "127.0.0.1:" + ports["s3.port.iceberg"]}
	if err := waitFor(func() error { return getJSON(catalog.String()+"/v1/config", new(any)) }); err != nil {
		return fmt.Errorf("start SeaweedFS: %w", err)
	}
	e.s3URL = "http://127.0.0.1:" + ports["s3.port"]
	e.catalogURL = httptest.NewServer(serializeWrites(httputil.NewSingleHostReverseProxy(catalog))).URL

	shell := exec.Command("weed", "shell", "-master=127.0.0.1:"+ports["master.port"]+"."+ports["master.port.grpc"])
	shell.Stdin = strings.NewReader("s3tables.bucket -create -name warehouse -account 000000000000\n" +
		"s3.bucket.create -name journal\n")
	if output, err := shell.CombinedOutput(); err != nil {
		return fmt.Errorf("create the warehouse: %w: %s", err, output)
	}
	return nil
}

// serializeWrites makes commits atomic, as Iceberg requires. SeaweedFS 4.18, from conda-forge, can accept
// two concurrent commits on one base. It then keeps only one of them, and the rows of the other are lost.
func serializeWrites(catalog http.Handler) http.HandlerFunc {
	var mu sync.Mutex
	return func(w http.ResponseWriter, r *http.Request) {
		// net/http closes r.Body when the response begins. If the proxy has not read the body's EOF by then, it closes
		// its connection to the catalog in the middle of that response.
		body, err := io.ReadAll(r.Body)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		if r.Method != http.MethodGet {
			mu.Lock()
			defer mu.Unlock()
		}
		// The commit of a server that is killed goes on in the catalog, and must keep the lock.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), time.Minute)
		defer cancel()
		r = r.WithContext(ctx)
		r.Body = io.NopCloser(bytes.NewReader(body))
		catalog.ServeHTTP(w, r)
	}
}

func (e *environment) startTrino() error {
	port := reservePort()
	e.coordinatorURL = "http://127.0.0.1:" + port
	const role = "coordinator=true\nnode-scheduler.include-coordinator=false"
	if _, err := e.startNode("coordinator", port, role); err != nil {
		return err
	}
	for i := range numWorkers {
		worker, err := e.startNode(fmt.Sprint("worker-", i), reservePort(), "coordinator=false")
		if err != nil {
			return err
		}
		e.workers = append(e.workers, worker)
	}
	return e.waitForWorkers()
}

func (e *environment) startNode(name, port, role string) (*process, error) {
	files := map[string][]string{
		"node.properties": {
			"node.environment=test", "node.id=" + name, "node.internal-address=127.0.0.1", "node.bind-ip=127.0.0.1",
		},
		"jvm.config": {
			"-Xmx2G", "-XX:+UseG1GC", "-XX:ReservedCodeCacheSize=256M",
			"-Djdk.attach.allowAttachSelf=true", "-XX:+EnableDynamicAgentLoading",
		},
		"config.properties": {role, "http-server.http.port=" + port, "discovery.uri=" + e.coordinatorURL},
		"catalog/company.properties": {
			"connector.name=iceberg", "iceberg.catalog.type=rest", "iceberg.rest-catalog.uri=" + e.catalogURL,
			"iceberg.rest-catalog.warehouse=warehouse", "iceberg.rest-catalog.view-endpoints-enabled=false",
			"iceberg.security=READ_ONLY", "fs.native-s3.enabled=true", "s3.endpoint=" + e.s3URL, "s3.region=us-east-1",
			"s3.path-style-access=true",
		},
	}
	// The optimizing compiler takes more CPU time than it saves, except in a worker that scans millions of rows.
	isBenchmark := flag.Lookup("test.bench").Value.String() != ""
	if !isBenchmark || name == "coordinator" {
		files["jvm.config"] = append(files["jvm.config"], "-XX:TieredStopAtLevel=1")
	}
	etc := filepath.Join(e.dir, name, "etc")
	if err := os.MkdirAll(filepath.Join(etc, "catalog"), 0o700); err != nil {
		return nil, err
	}
	for file, lines := range files {
		if err := os.WriteFile(filepath.Join(etc, file), []byte(strings.Join(lines, "\n")), 0o600); err != nil {
			return nil, err
		}
	}
	node := &process{name: name, args: []string{
		filepath.Join(*installDir, "server/bin/launcher"), "run",
		"--etc-dir", etc, "--data-dir", filepath.Join(e.dir, name, "data"),
	}}
	return node, node.start()
}

func (e *environment) waitForWorkers() error {
	database, err := e.openSQL()
	if err != nil {
		return err
	}
	defer database.Close()
	return waitFor(func() error {
		const statement = "SELECT count(*) FROM system.runtime.nodes WHERE state = 'active' AND NOT coordinator"
		var active int
		if err := database.QueryRow(statement).Scan(&active); err != nil || active == numWorkers {
			return err
		}
		return fmt.Errorf("got %d workers of Trino, want %d", active, numWorkers)
	})
}

func (e *environment) openSQL() (*sql.DB, error) {
	return sql.Open("trino", strings.Replace(e.coordinatorURL, "//", "//analyst@", 1))
}

// get reads a resource of Trino's coordinator.
func (e *environment) get(path string, result any) error {
	return getJSON(e.coordinatorURL+path, result)
}

func (e *environment) trinoURL() string {
	return e.coordinatorURL + "/company"
}

func (e *environment) namespaceURL(namespace string) string {
	return e.catalogURL + "?warehouse=warehouse&s3.region=us-east-1&s3.endpoint=" + e.s3URL + "&namespace=" + namespace
}

func newNamespace() string {
	return "test_" + strings.ToLower(rand.Text())
}

func openBucket(t testing.TB, namespace string) objstore.Storage {
	t.Helper()
	fallback := objstore.NewDirectory(t.TempDir(), fsync.None{})
	bucket, err := icebergbucket.Open(t.Context(), lab.namespaceURL(namespace), fallback, nil)
	check(t, err)
	return bucket
}

// process is a program that can be killed and started again.
type process struct {
	name string
	args []string
	cmd  *exec.Cmd
}

func (p *process) start() error {
	logFile, err := os.OpenFile(filepath.Join(lab.dir, p.name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer logFile.Close()
	p.cmd = exec.Command(p.args[0], p.args[1:]...)
	p.cmd.Stdout, p.cmd.Stderr = logFile, logFile
	if err := p.cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", p.name, err)
	}
	lab.started = append(lab.started, p.cmd.Process)
	return nil
}

func (p *process) kill() {
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait() // It reports the signal.
}

func reservePort() string {
	address, err := freeport.Reserve()
	if err != nil {
		log.Panic(err)
	}
	_, port, _ := net.SplitHostPort(address)
	return port
}

func getJSON(address string, result any) error {
	request, err := http.NewRequest(http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	request.Header.Set("X-Trino-User", "sidenote")
	response, err := httpClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", address, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(result)
}

// waitFor repeats an attempt every second until it succeeds, and returns its last error.
func waitFor(attempt func() error) error {
	deadline := time.Now().Add(startTimeout)
	for {
		if err := attempt(); err == nil || time.Now().After(deadline) {
			return err
		}
		time.Sleep(time.Second)
	}
}
