/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/s3test"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// localCommand matches the lines of the guide that need no cluster.
var localCommand = regexp.MustCompile(`(?m)^ *((?:aws|jq|sidenote) .*)$`)

// TestMain is the program if it is called through the link "sidenote".
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "sidenote" {
		main()
		return
	}
	m.Run()
}

// TestOperateGuide takes one table through the guides for operators in docs/table, with their own commands. Delivering
// all events again stands for a rewind of the Broker.
func TestOperateGuide(t *testing.T) {
	o := newOperator(t)
	o.start("data")
	o.send("ada", "bob")
	o.stop()

	o.follow("Move to a bucket")
	o.start("data", o.bucketFlag("my-bucket"))
	o.wantUsers("ada", "bob")
	o.stop()

	o.follow("Back up")
	o.wantOutput(o.follow("Check a backup"), `(?s)2 of 2 requests.*team-a +2 `)

	o.start("data", o.bucketFlag("my-bucket"))
	o.send("eve", "joe")
	o.run("sidenote erase -n team-a --yes --where user_id=ada --reason 'ticket 4711'")
	o.run("sidenote erase -n team-a --yes --where user_id=eve")
	o.wantOutput(o.follow("List the erasures"), `"ticket 4711","outcome":{"exchanges":1,"scores":0,"complete":true}`)
	o.wantOutput(o.follow("Save a monthly usage report")+o.run("cat 2026-11.csv"),
		`(?s)An erasure has removed.*team-a,[^,]*,2,`)
	o.send("kim")
	o.kill()

	o.follow("Replace a lost volume")
	o.start("second", o.bucketFlag("my-bucket"))
	o.wantOutput(o.run("sidenote usage -n team-a"), "lost: unknown")
	o.send()
	o.stop()
	o.start("second", o.bucketFlag("my-bucket"))
	o.wantUsers("bob", "joe", "kim")
	o.stop()
	o.wantOutput(o.follow("Remove a server"), "^true\n$")

	// Without the list of removals, only the backup's status can tell that events may be missing.
	o.run("aws s3 rm s3://my-bucket/_journal/removals --recursive")
	o.follow("Restore the bucket")
	o.start("third", o.bucketFlag("restored-bucket"))
	o.wantOutput(o.run("sidenote usage -n team-a"), "lost: unknown")
	o.send()
	o.wantUsers("ada", "bob", "joe", "kim")
	o.run("sidenote erase -n team-a --yes --where user_id=ada")
	o.wantUsers("bob", "joe", "kim")
	o.stop()

	o.follow("Move to another bucket")
	o.start("second", o.bucketFlag("new-bucket"))
	o.wantUsers("bob", "joe", "kim")
	o.stop()
}

// operator has a working directory, an S3 server, and at most one table server.
type operator struct {
	t          *testing.T
	guide, dir string
	s3         *s3test.Server
	// eventsAddress and uiAddress belong to server.
	eventsAddress, uiAddress string
	server                   *exec.Cmd
	// users has the user of each exchange that was sent, and sentAt is the time of all of them.
	users  []string
	sentAt time.Time
}

func newOperator(t *testing.T) *operator {
	for _, tool := range []string{"aws", "jq"} {
		if _, err := exec.LookPath(tool); err != nil || testing.Short() {
			t.Skipf("needs %s, and is slow", tool)
		}
	}
	o := &operator{t: t, dir: t.TempDir(), s3: s3test.Start(t), sentAt: time.Now()}
	for _, page := range []string{"operate.md", "backup.md", "audit-log.md"} {
		guide, err := os.ReadFile("../../docs/table/" + page)
		must(t, err)
		o.guide += string(guide)
	}
	for _, name := range []string{"my-bucket", "new-bucket", "restored-bucket"} {
		must(t, o.s3.Backend.CreateBucket(name))
	}
	self, err := os.Executable()
	must(t, err)
	must(t, os.Symlink(self, filepath.Join(o.dir, "sidenote")))
	t.Setenv("PATH", o.dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	t.Setenv("AWS_DEFAULT_REGION", s3test.Region)
	return o
}

func (o *operator) bucketFlag(name string) string {
	return "--bucket=" + strings.Replace(o.s3.URL(), s3test.BucketName, name, 1)
}

// follow runs the commands of a section, and returns their output.
func (o *operator) follow(heading string) (output string) {
	o.t.Helper()
	_, section, _ := strings.Cut(o.guide, "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	commands := localCommand.FindAllStringSubmatch(section, -1)
	if len(commands) == 0 {
		o.t.Fatalf("the guide has no commands under %q", heading)
	}
	for _, command := range commands {
		output += o.run(command[1])
	}
	return output
}

// run runs a command line against the only server, with a month that has the exchanges.
func (o *operator) run(line string) string {
	o.t.Helper()
	line = strings.NewReplacer(
		"-n team-a", "--from http://"+o.uiAddress,
		"aws s3", "aws --endpoint-url "+o.s3.Endpoint+" s3",
		"servers/1.json", "servers/0.json",
		"2026-11-01", o.sentAt.AddDate(0, 0, -2).Format(time.DateOnly),
		"2026-12-01", o.sentAt.AddDate(0, 0, 2).Format(time.DateOnly),
	).Replace(line)
	command := exec.CommandContext(o.t.Context(), "bash", "-o", "pipefail", "-c", line)
	command.Dir = o.dir
	output, err := command.CombinedOutput()
	if err != nil {
		o.t.Fatalf("%s: %v: %s", line, err, output)
	}
	return string(output)
}

func (o *operator) wantOutput(output, pattern string) {
	o.t.Helper()
	if !regexp.MustCompile(pattern).MatchString(output) {
		o.t.Errorf("got this, want a match for %s:\n%s", pattern, output)
	}
}

func (o *operator) wantUsers(users ...string) {
	o.t.Helper()
	got := o.run("sidenote find -n team-a -o json | jq -r .user_id | sort | xargs")
	o.wantOutput(got, "(?m)^"+strings.Join(users, " ")+"$")
}

func (o *operator) freeAddress() string {
	placeholder := agenttest.Serve(o.t, http.NotFoundHandler())
	placeholder.Close()
	return "127.0.0.1:" + placeholder.Port()
}

func (o *operator) start(volume string, flags ...string) {
	o.eventsAddress, o.uiAddress = o.freeAddress(), o.freeAddress()
	args := []string{
		"table", "--dir=" + filepath.Join(o.dir, volume), "--drift-interval=0",
		"--listen=" + o.eventsAddress, "--ui-address=" + o.uiAddress, "--ui-token=false",
	}
	server := exec.CommandContext(o.t.Context(), "sidenote", append(args, flags...)...)
	server.Stderr = o.t.Output()
	must(o.t, server.Start())
	o.t.Cleanup(func() { _ = server.Wait() })
	o.server = server
	agenttest.Eventually(o.t, "the server has read the journal", func() bool {
		response, err := http.Get("http://" + o.uiAddress + "/api/v1/removals")
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
	})
}

func (o *operator) stop() {
	o.t.Helper()
	must(o.t, errors.Join(o.server.Process.Signal(syscall.SIGTERM), o.server.Wait()))
}

func (o *operator) kill() {
	must(o.t, o.server.Process.Kill())
	_ = o.server.Wait() // It reports the signal.
}

// send delivers all earlier exchanges again, and then a new one for each user.
func (o *operator) send(users ...string) {
	o.users = append(o.users, users...)
	for i, user := range o.users {
		for j, kind := range []table.EventKind{table.KindRequest, table.KindResponse} {
			body := strings.NewReader(`{"instances": [1]}`)
			request, err := http.NewRequestWithContext(o.t.Context(), http.MethodPost, "http://"+o.eventsAddress, body)
			must(o.t, err)
			request.Header.Set("Content-Type", "application/json")
			id := fmt.Sprint("exchange-", i)
			for name, value := range map[string]string{
				"specversion": "1.0", "id": id + string(kind), "type": "io.kubeflow.serving.inference." + string(kind),
				"source": "model", "time": o.sentAt.Format(time.RFC3339Nano), "correlationid": id, "namespace": "team-a",
				"userid": user, "agentinstance": "agent", "agentsequence": fmt.Sprint(2*i + j + 1),
			} {
				request.Header.Set("Ce-"+name, value)
			}
			response, err := http.DefaultClient.Do(request)
			must(o.t, err)
			response.Body.Close()
			if response.StatusCode != http.StatusOK {
				o.t.Fatalf("got status %s for an event", response.Status)
			}
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
