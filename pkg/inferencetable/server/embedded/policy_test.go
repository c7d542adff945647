/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package embedded

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/spf13/pflag"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// storeRequest returns the body that a server stores for a request.
func storeRequest(t *testing.T, s *Server, id, body string) (stored string) {
	t.Helper()
	event := cloudevents.New()
	event.SetID(id)
	event.SetSource("model")
	event.SetType("io.kubeflow.serving.inference.request")
	event.SetTime(time.Now())
	event.SetExtension("correlationid", id)
	must(t, event.SetData("application/json", []byte(body)))
	must(t, s.Ingest.Ingest(t.Context(), &event))
	for x, err := range s.DB.Select(t.Context(), table.Query{Filter: table.Filter{IDs: []string{id}}}) {
		must(t, err)
		stored = x.Request
	}
	return stored
}

func TestTableRemembersItsRedaction(t *testing.T) {
	const body = `{"pin":"1234","note":"ada@example.com T-7"}`
	dir := t.TempDir()
	for i, start := range []struct{ args, wantPlain, wantRemembered string }{
		{"", "1234 ada@ T-7", ""},
		{"--redact=pin --redact-values=email --redact-pattern=TICKET=T-[0-9]", "", ""},
		{"", "", "--redact --redact-values --redact-pattern"},
		{"--redact-values=invalid", "", ""},
		{"--redact=other", "1234", "--redact-values --redact-pattern"},
		{"--redact-pattern=", "1234 T-7", "--redact --redact-values"},
		{"--redact-keep=ada@example.com", "1234 ada@ T-7", "--redact --redact-values"},
		{"", "1234 ada@ T-7", "--redact --redact-values --redact-keep"},
		{"--redact-keep=", "1234 T-7", "--redact --redact-values"},
		{"--redact= --redact-values=", "1234 ada@ T-7", ""},
		{"", "1234 ada@ T-7", ""},
	} {
		core, logs := observer.New(zap.WarnLevel)
		options := Options{DB: db.Options{Dir: dir, Syncer: fsync.None{}}}
		options.Logger = zap.New(core)
		flags := pflag.NewFlagSet("table", pflag.ContinueOnError)
		options.Redact.AddFlags(flags)
		must(t, flags.Parse(strings.Fields(start.args)))
		s, err := Open(options)
		if err != nil && strings.Contains(start.args, "invalid") {
			continue
		}
		must(t, err)

		stored := storeRequest(t, s, fmt.Sprint("start-", i), body)
		for _, value := range []string{"1234", "ada@", "T-7"} {
			if strings.Contains(stored, value) != strings.Contains(start.wantPlain, value) {
				t.Errorf("start %d: got %s, want only %q in plain text", i, stored, start.wantPlain)
			}
		}
		isLogged := logs.FilterMessageSnippet("earlier run").Len() > 0
		if got := strings.Join(s.RememberedFlags, " "); got != start.wantRemembered || isLogged != (got != "") {
			t.Errorf("start %d: got the remembered flags %q and logged = %t, want %q", i, got, isLogged, start.wantRemembered)
		}
		must(t, s.Close())
	}
}

func TestMissingRetentionIsReportedUntilItIsSetOrEmptied(t *testing.T) {
	dir := t.TempDir()
	for i, start := range []struct {
		options Options
		want    string
	}{
		{Options{}, ""},
		{Options{DB: db.Options{RetentionDays: 30, BodyRetentionDays: 7}}, ""},
		{Options{}, "body-retention retention"},
		{Options{}, "body-retention retention"},
		{Options{DB: db.Options{RetentionDays: 5}}, "body-retention"},
		{Options{HasBodyRetentionFlag: true}, "retention"},
		{Options{HasRetentionFlag: true}, ""},
		{Options{}, ""},
	} {
		start.options.DB.Dir, start.options.DB.Syncer = dir, fsync.None{}
		s, err := Open(start.options)
		must(t, err)
		families, err := s.Metrics.Gather()
		must(t, err)
		var missing []string
		for _, family := range families {
			for _, metric := range family.GetMetric() {
				if family.GetName() == "sidenote_table_retention_missing" && metric.GetGauge().GetValue() > 0 {
					missing = append(missing, metric.GetLabel()[0].GetValue())
				}
			}
		}
		if got := strings.Join(missing, " "); got != start.want {
			t.Errorf("start %d: got the missing flags %q, want %q", i, got, start.want)
		}
		must(t, s.Close())
	}
}

func TestCorruptPolicyIsNotTakenForNone(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, policyName), []byte(`{"redact":`), 0o600))
	if _, err := Open(Options{DB: db.Options{Dir: dir}}); err == nil || !strings.Contains(err.Error(), policyName) {
		t.Errorf("got the error %v, want one that names the file", err)
	}
}
