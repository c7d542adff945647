/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
)

// readTestdata returns a file of testdata/generate.py. The four rows of CSV and JSON are repeated to 400.
func readTestdata(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	switch filepath.Ext(name) {
	case ".csv":
		header, lines, _ := strings.Cut(string(data), "\n")
		return header + "\n" + strings.Repeat(lines, 100)
	case ".json":
		header, lines, _ := strings.Cut(strings.TrimSuffix(string(data), "]}"), `"data":[`)
		return `{"dataframe_split":` + header + `"data":[` + strings.Repeat(lines+",", 99) + lines + "]}}"
	default:
		return string(data)
	}
}

// newTraffic returns a table with one request of 400 rows, and their predictions.
func newTraffic(t *testing.T, request string) *clitest.Table {
	t.Helper()
	tt := clitest.NewTable(t)
	response := `{"predictions":[` + strings.Repeat("[0,1],[1,0],", 199) + "[0,1],[1,0]]}"
	start := time.Now().Add(-time.Minute)
	for kind, body := range map[string]string{"request": request, "response": response} {
		event := cloudevents.New()
		event.SetID(kind)
		event.SetSource("churn")
		event.SetSubject("/invocations")
		event.SetType("io.kubeflow.serving.inference." + kind)
		event.SetTime(start)
		event.SetExtension("correlationid", "1")
		event.SetDataContentType("text/csv")
		if strings.HasPrefix(body, "{") {
			event.SetDataContentType("application/json")
		}
		event.DataEncoded = []byte(body)
		if err := tt.Handler.Ingest(t.Context(), &event); err != nil {
			t.Fatal(err)
		}
	}
	return tt
}

// compareWithFile returns the exit status and the columns that drifted, and then all output.
func compareWithFile(t *testing.T, tt *clitest.Table, name, content string) (summary, output string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	result := cli.Run(t, "drift -o json --since 1h --from "+tt.URL+" --reference "+path)
	summary = fmt.Sprint(result.Status())
	var report drift.Result
	_ = json.Unmarshal([]byte(result.Stdout), &report) // An error leaves no findings.
	for _, finding := range report.Drifted() {
		summary += fmt.Sprintf(" %s:%s", finding.Name, finding.Reason)
	}
	return summary, strings.Join(report.Notes, "\n") + "\n" + result.Stderr
}

func TestReferenceIsTypedLikeTraffic(t *testing.T) {
	// Polars writes no index, which would be a feature.
	for _, request := range []string{"iso.json", "epoch.json", "polars.csv"} {
		tt := newTraffic(t, readTestdata(t, request))
		for _, reference := range []string{
			"pandas-v1.parquet", "pandas-v2.parquet", "polars.parquet", "duckdb.parquet", "pandas.csv", "polars.csv",
		} {
			if got, output := compareWithFile(t, tt, reference, readTestdata(t, reference)); got != "0" {
				t.Errorf("%s against %s: got %s, want status 0:\n%s", request, reference, got, output)
			}
		}
	}
}

func TestReferenceFindsChanges(t *testing.T) {
	const parquet = "pandas-v2.parquet"
	for _, test := range []struct{ name, reference, old, new, want, wantOutput string }{
		{"boolean", parquet, "0.1,true", "0.1,false", "1 flag:shifted", ""},
		{"float32", parquet, "0.1000000015", "0.100001", "1 single:shifted", ""},
		{"last digit of an ID", parquet, "9007199254740993", "9007199254740992", "1 id:shifted", ""},
		{"date", "pandas.csv", "1960-02-01", "1960-02-02", "1 born:shifted", ""},
		{"string becomes number", parquet, `"10115"`, "10115", "1 postcode:type", ""},
		{"odd column", parquet, `"S"`, `["S"]`, "1 size:missing", "nested lists or objects"},
		{"unreadable column", "list.parquet", "", "", "2", "the column prediction of the reference cannot be read"},
	} {
		t.Run(test.name, func(t *testing.T) {
			tt := newTraffic(t, strings.ReplaceAll(readTestdata(t, "iso.json"), test.old, test.new))
			got, output := compareWithFile(t, tt, test.reference, readTestdata(t, test.reference))
			if got != test.want || !strings.Contains(output, test.wantOutput) {
				t.Errorf("got %s, want %s and %q:\n%s", got, test.want, test.wantOutput, output)
			}
		})
	}
}

func TestSortedCSVIsSampledEvenly(t *testing.T) {
	tt := newTraffic(t, "a\n"+strings.Repeat("1\n2\n", 200))
	reference := "\uFEFFa\n" + strings.Repeat("1\n", drift.MaxRows) + strings.Repeat("2\n", drift.MaxRows)
	if got, output := compareWithFile(t, tt, "train.CSV", reference); got != "0" {
		t.Errorf("got %s, want status 0:\n%s", got, output)
	}
}

func TestMarksForMissingNumbers(t *testing.T) {
	column := func(values ...string) string {
		return "a,b\n" + strings.Repeat(strings.Join(values, ",1\n")+",1\n", 400/len(values))
	}
	for name, test := range map[string]struct{ reference, traffic, want string }{
		"R":                   {column("1", "NA"), column("1", ""), "0"},
		"several marks":       {column("1", `\N`, " ?", "#N/A"), column("1", "", "", ""), "0"},
		"dates":               {column("2026-01-01", "NA"), column("2026-01-01", ""), "0"},
		"the client sends NA": {column("1", "NA"), column("1", "NA"), "0"},
		"NA is new":           {column("1", ""), column("1", "NA"), "1 a:missing"},
		"no longer missing":   {column("1", "NA"), column("1"), "1 a:missing"},
		"countries":           {column("DE", "NA"), column("DE", "NA"), "0"},
		"Namibia is lost":     {column("DE", "NA"), column("DE", ""), "1 a:missing"},
		"only Namibia":        {column("NA"), column(""), "1 a:missing"},
	} {
		if got, output := compareWithFile(t, newTraffic(t, test.traffic), "train.csv", test.reference); got != test.want {
			t.Errorf("%s: got %s, want %s:\n%s", name, got, test.want, output)
		}
	}
}

func TestReferenceAsPeopleSaveIt(t *testing.T) {
	// The traffic has spaces around a category too, and categories that only look like a number, a boolean and a date.
	tt := newTraffic(t, "income,job,member,joined,code\n"+strings.Repeat(
		"1234.5, Privé,true,2026-04-03,\"1,234\"\n2,State,false,2026-05-04,no\n"+
			"2,State,false,2026-05-04,03/04/2026\n2,State,false,2026-05-04,no\n", 100))
	file := func(separator, header, first string) string {
		rest := "2|State|FALSE|4 May 2026|"
		lines := first + "\n" + rest + "no\n" + rest + "03/04/2026\n" + rest + "no\n"
		return strings.ReplaceAll(header+"\n"+strings.Repeat(lines, 100), "|", separator)
	}
	const header, row = "income|job|member|joined|code", `1234.5|Privé|true|2026-04-03|"1,234"`
	with := func(old, replacement string) string {
		return file(",", header, strings.Replace(row, old, replacement, 1))
	}
	for name, test := range map[string]struct{ content, want, wantOutput string }{
		"spaces.csv":     {file(" , ", header, row), "0", ""},
		"capitals.tsv":   {file("\t", "Title\n\n"+strings.ToUpper(header), row), "0", ""},
		"german.txt":     {file(";", header, "1.234,5|Prive\u0301|WAHR|03.04.2026|1,234"), "0", ""},
		"other case.csv": {with("Privé", "privé"), "1", ""},
		"ansi.csv":       {with("é", "\xe9"), "2", "line 2: the file is not in UTF-8"},
		"thousands.csv":  {with("1234.5", `"1,234"`), "2", `line 2, column "income": "1,234" can be`},
		"date.csv":       {with("2026-04-03", "03/04/2026"), "2", `line 2, column "joined": "03/04/2026" is ambiguous`},
		"formula.csv":    {with("1234.5", "#DIV/0!"), "2", "the error of a formula"},
		"serial.csv":     {with("2026-04-03", "46115"), "2", "the traffic has dates"},
		"units.csv":      {file(",", header+"\nEUR|||date|", row), "2", "line 2 has texts"},
	} {
		got, output := compareWithFile(t, tt, strings.ReplaceAll(name, " ", "-"), test.content)
		if !strings.HasPrefix(got, test.want) || !strings.Contains(output, test.wantOutput) {
			t.Errorf("%s: got %s, want %s and %q:\n%s", name, got, test.want, test.wantOutput, output)
		}
	}
}

// exportRows returns the content of an export.
func exportRows(t *testing.T, tt *clitest.Table) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "rows.parquet")
	clitest.CheckResult(t, cli.Run(t, "export --from "+tt.URL+" --output "+path), 0)
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func TestExportIsAReference(t *testing.T) {
	for _, header := range []string{
		"Time,b", "time,row", "time,feature_time", "feature_time,b", "age,Age", "revision,Prediction_0",
	} {
		usual := newTraffic(t, header+"\n"+strings.Repeat("1,10\n2,20\n", 200))
		reference := exportRows(t, usual)
		if got, output := compareWithFile(t, usual, "accepted.parquet", reference); got != "0" {
			t.Errorf("%s: got %s, want status 0:\n%s", header, got, output)
		}

		first, _, _ := strings.Cut(header, ",")
		changed := newTraffic(t, header+"\n"+strings.Repeat("1,10\n1,20\n", 200))
		if got, output := compareWithFile(t, changed, "accepted.parquet", reference); got != "1 "+first+":stuck" {
			t.Errorf("%s: got %s, want drift in %s alone:\n%s", header, got, first, output)
		}
	}
}

func TestExportOfSampledTrafficIsAReference(t *testing.T) {
	// The model refuses 2 % of the requests, which are half of those that are logged.
	var lines strings.Builder
	for n := range 200 {
		fmt.Fprintf(&lines, `{"age":%d,"assets":1} {"score":%d} sampledrate=50`+"\n", n%5, n%2)
		fmt.Fprintf(&lines, `{"age":%d,"assets":null} -`+"\n", n%5)
	}
	tt := clitest.NewTable(t)
	tt.AddPredictions(lines.String())
	if got, output := compareWithFile(t, tt, "accepted.parquet", exportRows(t, tt)); got != "0" {
		t.Errorf("got %s, want status 0:\n%s", got, output)
	}
}

func TestFurtherListsAndAttributesOfAnExportAreNotCompared(t *testing.T) {
	var lines strings.Builder
	for n := range 200 {
		fmt.Fprintf(&lines, `{"instances":[{"age":%d,"metadata":{"team":1}}]} {"predictions":[%d],"p":[0.5],"age":[7]} `+
			"team=risk tier=gold\n", n%5, n%2)
	}
	tt := clitest.NewTable(t)
	tt.AddPredictions(lines.String())
	reference := exportRows(t, tt)
	if got, output := compareWithFile(t, tt, "accepted.parquet", reference); got != "0" || strings.Contains(output, "reference") {
		t.Errorf("got %s, want status 0 and no note about the reference:\n%s", got, output)
	}

	// A feature that the traffic lacks is still listed, whatever its name.
	other := clitest.NewTable(t)
	other.AddPredictions(strings.ReplaceAll(lines.String(), `,"metadata":{"team":1}`, ""))
	if _, output := compareWithFile(t, other, "accepted.parquet", reference); !strings.Contains(output, "no feature: metadata.team.") {
		t.Errorf("want only metadata.team as an unmatched column:\n%s", output)
	}
}
