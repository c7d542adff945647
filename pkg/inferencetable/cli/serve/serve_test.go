/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package serve

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestTableRejectsInvalidFlags(t *testing.T) {
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()

	const teamUI = "--team-ui-address=127.0.0.1:0 --team-proxy=127.0.0.1 "
	for args, wantMessage := range map[string]string{
		"--flush-interval=0":                   "invalid --flush-interval 0s: must be at least",
		"--flush-interval=-1h":                 "invalid --flush-interval",
		"--flush-interval=1ms":                 "invalid --flush-interval",
		"--retention=30":                       "invalid --retention",
		"--body-retention=30":                  "invalid --body-retention",
		"--body-retention=9d --retention=9d":   "must be shorter than --retention",
		"--retention=0d":                       "invalid --retention",
		"--retention=9999999999d":              "invalid --retention",
		"--team-by=genaiteam":                  `invalid --team-by: attribute name "genaiteam" is reserved`,
		"--team-by=namespace":                  `invalid --team-by: attribute name "namespace" is reserved`,
		"--tables=0":                           "invalid --tables",
		"--tables=2 --shard=2":                 "invalid --shard",
		"--dir=":                               "invalid --dir",
		"--listen=":                            "invalid --listen",
		"--listen=8080":                        "invalid --listen",
		"--ui-address=" + busy.Addr().String(): "cannot use --ui-address",
		"--drift-interval=-1h":                 "invalid --drift-interval",
		"--drift-interval=0 --sink=http://a":   "would receive nothing",
		"--exchange-events":                    "requires --sink",
		"--sink=broker":                        "invalid --sink",
		"--sink=http://a:b@broker":             "without credentials",
		"--sink=http://broker/{team}":          "invalid --sink",
		"--otlp-content":                       "requires --otlp",
		"--otlp=localhost":                     "--otlp",
		"--redact=*":                           "--redact",
		"--routes=":                            "read --routes",
		"--routes=" + os.DevNull:               "there is no route",
		"--issuer= --sender=":                  "both must have a value",
		"--routes=a --issuer=b --sender=c":     "none of the others",
		"--issuer= --sender=someone":           "both must have a value",
		"--team-ui-address=127.0.0.1:0 --team-proxy=my-proxy": "invalid --team-proxy",
		"--team-group=a=b":                          "require --team-ui-address",
		"--team-user-header=X-User":                 "require --team-ui-address",
		teamUI + "--team-user-header=X-User:":       "invalid --team-user-header",
		teamUI + "--team-user-header=authorization": "invalid --team-user-header",
		teamUI + "--team-group=risk":                "invalid --team-group",
		teamUI + "--team-group=risk=":               "invalid --team-group",
		teamUI + "--team-group=*=risk":              "grants nothing",
		teamUI + "--team-ui-url=/sidenote":          "invalid --team-ui-url",
		teamUI + "--team-ui-url=https://a/b/../c":   "invalid --team-ui-url",
		teamUI + "--team-ui-url=https://a/{b}":      "invalid --team-ui-url",
	} {
		dir := filepath.Join(t.TempDir(), "my-table")
		got := cli.Run(t, "table --listen=127.0.0.1:0 --ui-address=127.0.0.1:0 --dir="+dir+" "+args)
		if got.Status() != 2 || !strings.Contains(got.Stderr, wantMessage) {
			t.Errorf("%s: want an error with %q, got %s", args, wantMessage, got)
		}
		if _, err := os.Stat(dir); err == nil {
			t.Errorf("%s: the command created its directory", args)
		}
	}
}

func TestTableTakesSinkFromSinkBinding(t *testing.T) {
	t.Setenv("K_SINK", "not-a-url")
	for args, wantMessage := range map[string]string{
		"":                     "invalid --sink or $K_SINK",
		"--sink=http://broker": "invalid --listen",
		"--sink=":              "invalid --listen",
	} {
		got := cli.Run(t, "table --listen= --dir="+t.TempDir()+" "+args)
		if got.Status() != 2 || !strings.Contains(got.Stderr, wantMessage) {
			t.Errorf("%q: want an error with %q, got %s", args, wantMessage, got)
		}
	}
}

func TestEventPortIsOpenOnlyInAPodOrOnRequest(t *testing.T) {
	for _, test := range []struct{ serviceHost, args, want string }{
		{want: "localhost:8080"},
		{args: "--listen=:8080", want: ":8080"},
		{serviceHost: "kubernetes", want: ":8080"},
		{serviceHost: "kubernetes", args: "--listen=localhost:8080", want: "localhost:8080"},
	} {
		t.Setenv(podVariable, test.serviceHost)
		var options tableOptions
		command := new(cobra.Command)
		options.addEventFlags(command)
		if err := command.ParseFlags(strings.Fields(test.args)); err != nil {
			t.Fatal(err)
		}
		if options.complete(command.Flags()); options.eventAddress != test.want {
			t.Errorf("%+v: got the address %q", test, options.eventAddress)
		}
	}
}
