/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/flatparquet"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/export"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
)

// formatColumns returns a line for each column after the fixed ones, or with all for each but the time. Strings are
// quoted, and NULL is a dash.
func formatColumns(t *testing.T, path string, all bool) string {
	t.Helper()
	reader, err := flatparquet.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return ""
	}
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	columns := reader.Columns()[1:]
	if !all {
		columns = columns[5:]
	}
	var text strings.Builder
	for _, column := range columns {
		text.WriteString("\n" + column.Name + ":")
		for value, err := range reader.Values(t.Context(), column) {
			switch {
			case err != nil:
				t.Fatal(err)
			case value.Kind == rows.CellMissing:
				text.WriteString(" -")
			case value.Kind == rows.CellCategory:
				fmt.Fprintf(&text, " %q", value.Category)
			default:
				fmt.Fprint(&text, " ", value.Number)
			}
		}
	}
	return text.String()
}

func trimLines(text string) string {
	return strings.TrimSpace(strings.ReplaceAll(text, "\t", ""))
}

func TestExportRows(t *testing.T) {
	const orders = `
		{"instances":[{"customer":17},{"customer":2.5}]} {"predictions":[1,0]} requestid=a
		{"instances":[{"customer":17}]} {"predictions":[1]} requestid=42 clientrequestid=other
		{"instances":[{"customer":8}]} {"id":"1.1","predictions":[0]} requestid=42`
	const orderColumns = "customer: 17 2.5 17 8\nprediction: 1 0 1 0\n"
	const wroteOrders = "Wrote 4 rows from 3 requests to rows.parquet\n"

	for _, tc := range []struct {
		name, exchanges, flags, labels string
		hasFixedColumns                bool
		wantStatus                     int
		wantStderr, wantColumns        string
	}{{
		name: "fixed columns, names and skipped exchanges",
		exchanges: `
			{"instances":[[1,2],[3,null]]} {"predictions":[0.5,1]} requestid=a revision=v1 sampledrate=10
			{"other":[ {}
			{"instances":[[5,6]]} -`,
		flags:           "--feature-names age,income",
		hasFixedColumns: true,
		wantStderr: `Wrote 3 rows from 2 requests to rows.parquet
			Skipped 1 request: malformed body
			No outputs in 1 row: failed request`,
		wantColumns: `correlation_id: "c1" "c1" "c3"
			request_id: "a" "a" -
			row: 0 1 0
			revision: "v1" "v1" -
			sampled_rate: 10 10 1
			age: 1 3 5
			income: 2 - 6
			prediction: 0.5 1 -`,
	}, {
		name: "a replay",
		exchanges: `
			{"instances":[[1]]} {"predictions":[0]}
			{"instances":[[1]]} {"predictions":[1]} derivedfrom=c1`,
		wantStderr: `Wrote 1 row from 1 request to rows.parquet
			Skipped 1 request: sent by a replay or a judge`,
		wantColumns: "feature_0: 1\nprediction: 0",
	}, {
		name:      "wrong number of names",
		exchanges: `{"instances":[[1,2]]} {"predictions":[0]} featurenames=age`,
		wantStderr: `Wrote 1 row from 1 request to rows.parquet
			Positions instead of names in 1 row: wrong number of feature names`,
		wantColumns: "feature_0: 1\nfeature_1: 2\nprediction: 0",
	}, {
		name: "odd columns",
		exchanges: `
			{"inputs":{"age":[41,52],"tags":[["a","b"],["c"]],"k":5}} {"predictions":[[1,[2]],[0,[3]]]}`,
		wantStderr: "Wrote 2 rows from 1 request to rows.parquet\nOmitted, because it cannot be read: " +
			"prediction_1 (2 rows: nested lists or objects), tags (2 rows: rows or columns of different lengths)",
		wantColumns: "age: 41 52\nk: 5 5\nprediction_0: 1 0",
	}, {
		name: "features that appear later or change their type",
		exchanges: `
			{"instances":[{"a":1.5}]} {"predictions":[0]}
			{"instances":[{"b":true,"a":"N/A"}]} {"predictions":[1]}`,
		wantStderr: `Wrote 2 rows from 2 requests to rows.parquet
			Written as text, because the type varies: a (1 number, 1 string)
			NULL where a request lacks the feature: b (1 row)`,
		wantColumns: `a: "1.5" "N/A"
			b: - 1
			prediction: 0 1`,
	}, {
		name:      "names that are taken",
		exchanges: `{"instances":[{"time":1,"Row":2,"feature_time":3}]} {"predictions":[{"revision":4}]}`,
		labels:    "correlation_id,Time\nc1,5",
		wantStderr: "Wrote 1 row from 1 request to rows.parquet\nRenamed, because the name is taken: " +
			"time to feature_time_2, Row to feature_Row, revision to output_revision, Time to label_Time\n" +
			"Labels by correlation_id: 1 matched, 0 did not match, 0 matched twice or more. 0 rows without a label",
		wantColumns: "feature_time_2: 1\nfeature_Row: 2\nfeature_time: 3\noutput_revision: 4\nlabel_Time: 5",
	}, {
		name: "services with different features",
		exchanges: `
			{"instances":[{"a":1}]} {"predictions":[0]} inferenceservicename=one
			{"instances":[{"b":1}]} {"predictions":[0]} inferenceservicename=two`,
		wantStatus: 2,
		wantStderr: "Error: the requests went to 2 models with different features. Select one:\n" +
			"  --where service=one\n  --where service=two",
	}, {
		name: "namespaces with the same features",
		exchanges: `
			{"instances":[{"a":1}]} {"predictions":[0]} namespace=one
			{"instances":[{"a":2}]} {"predictions":[0]} namespace=two`,
		wantStderr: "Wrote 2 rows from 2 requests to rows.parquet\nThe file mixes the rows of 2 models. To select one:\n" +
			"  --where namespace=one --where service=my-model\n  --where namespace=two --where service=my-model",
		wantColumns: "a: 1 2\nprediction: 0 0",
	}, {
		name:       "nothing readable",
		exchanges:  `{"instances":[]} {}`,
		wantStatus: 2,
		wantStderr: `Skipped 1 request: empty batch
			Error: rows.parquet was not written: no matching request can be exported with --format rows. ` +
			"For an LLM, use --format chats or evals",
	}, {
		name:      "labels by request ID and row, from pandas through Excel",
		exchanges: orders,
		labels:    "\uFEFF,request_id,row,label\r\n0,a,1.0,True\r\n1,42.0,0,0\r\n2,a,7,1\r\n3,,0,1\r\n4,a,1,False\r\n",
		wantStderr: wroteOrders +
			"Labels by request_id: 1 matched, 2 did not match, 1 matched twice or more. 1 row without a label\n" +
			"Ignored 1 label: a later line has the same key",
		wantColumns: orderColumns + "label: - 0 0 0",
	}, {
		name:      "labels by a feature",
		exchanges: orders,
		labels:    "churned,customer,amount\nyes,17.0,1e3\nno,2.50,\nno,9,1",
		wantStderr: wroteOrders +
			"Labels by customer: 1 matched, 1 did not match, 1 matched twice or more. 1 row without a label",
		wantColumns: orderColumns + `churned: "yes" "no" "yes" -` + "\namount: 1000 - 1000 -",
	}, {
		name:      "labels by a long ID",
		exchanges: `{"instances":[{"user":9007199254740993},{"user":17}]} {"predictions":[1,0]}`,
		labels:    "user,label\n9007199254740993,1\n9007199254740992,2\n17.0,3",
		wantStderr: `Wrote 2 rows from 1 request to rows.parquet
			Written as text, because the type varies: user (1 number, 1 string)
			Labels by user: 2 matched, 1 did not match, 0 matched twice or more. 0 rows without a label`,
		wantColumns: `user: "9007199254740993" "17"` + "\nprediction: 1 0\nlabel: 1 3",
	}, {
		name:      "labels by response ID",
		exchanges: orders,
		labels:    "response_id,label\n1.1,1\n1.10,2",
		wantStderr: wroteOrders +
			"Labels by response_id: 1 matched, 1 did not match, 0 matched twice or more. 3 rows without a label",
		wantColumns: orderColumns + "label: - - - 1",
	}, {
		name:       "a label for a batch",
		exchanges:  orders,
		labels:     "request_id,label\na,1",
		wantStatus: 1,
		wantStderr: wroteOrders +
			`Labels by request_id: 0 matched, 1 did not match, 0 matched twice or more. 4 rows without a label
			1 label did not match because the request is a batch: add the column row, which starts at 0
			Error: no label matched: check the key of --labels, and the filters`,
		wantColumns: orderColumns + "label: - - - -",
	}, {
		name:      "labels by three features, whose parts must not run together",
		exchanges: `{"inputs":{"shop":["a1","a","a"],"item":["1","11","011"],"month":[1,1,1]}} {"predictions":[0,0,0]}`,
		labels:    "month,label,shop,item\n1.0,1,a1,1\n001,2,a,11\n1,3,a,011\n2,4,a,11\n1,2.0,a,11",
		wantStderr: `Wrote 3 rows from 1 request to rows.parquet
			Labels by month, shop, item: 3 matched, 1 did not match, 0 matched twice or more. 0 rows without a label
			Ignored 1 label: a later line has the same key`,
		wantColumns: `shop: "a1" "a" "a"
			item: "1" "11" "011"
			month: 1 1 1
			prediction: 0 0 0
			label: 1 2 3`,
	}, {
		name:      "labels by an ID and a feature",
		exchanges: orders,
		labels:    "request_id,customer,label\na,17,1\na,2.5,2\n42,8,3",
		wantStderr: wroteOrders +
			"Labels by request_id, customer: 3 matched, 0 did not match, 0 matched twice or more. 1 row without a label",
		wantColumns: orderColumns + "label: 1 2 - 3",
	}, {
		name:      "labels by two IDs",
		exchanges: orders,
		labels:    "request_id,response_id,label\n42,1.1,1\n42,,2",
		wantStderr: wroteOrders +
			"Labels by request_id, response_id: 2 matched, 0 did not match, 0 matched twice or more. 2 rows without a label",
		wantColumns: orderColumns + "label: - - 2 1",
	}, {
		name:       "labels by a key of which only a part is a feature",
		exchanges:  orders,
		labels:     "customer,month,label\n17,1,0\n8,1,0\n17.0,2,1",
		wantStatus: 2,
		wantStderr: "Error: labels 1 and 3 of the file differ, but have the same customer: " +
			"add a feature or an ID that tells them apart, or remove one. If a label changes over time, export without " +
			"--labels, and use the ASOF JOIN in " +
			"https://github.com/sidenote-dev/sidenote/blob/main/docs/table/export.md#labels-that-change-over-time",
	}, {
		name:       "a key without labels",
		exchanges:  orders,
		labels:     "request_id,customer\na,17",
		wantStatus: 2,
		wantStderr: "Error: the header of the labels has only a key (request_id, customer): " +
			"give the label a name that no feature has",
	}, {
		name:       "labels without a key",
		exchanges:  orders,
		labels:     "id,label\na,1",
		wantStatus: 2,
		wantStderr: "Error: the header of the labels has no key: " +
			"name a column request_id, response_id or correlation_id, or after a feature (customer)",
	}} {
		t.Run(tc.name, func(t *testing.T) {
			tt := clitest.NewTable(t)
			tt.AddPredictions(tc.exchanges)
			t.Chdir(t.TempDir())
			if tc.labels != "" {
				mustWriteFile(t, "labels.csv", tc.labels)
				tc.flags += " --labels labels.csv"
			}

			result := cli.Run(t, "export --output rows.parquet --from "+tt.URL+" "+tc.flags)
			if result.Status() != tc.wantStatus || trimLines(result.Stderr) != trimLines(tc.wantStderr) {
				t.Errorf("got %s\nwant status %d and:\n%s", result, tc.wantStatus, trimLines(tc.wantStderr))
			}
			got := formatColumns(t, "rows.parquet", tc.hasFixedColumns)
			if diff := cmp.Diff(trimLines(tc.wantColumns), trimLines(got)); diff != "" {
				t.Errorf("columns (-want +got):\n%s", diff)
			}
		})
	}
}

func mustWriteFile(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestExportLeavesTheOldFileAfterAnError(t *testing.T) {
	tt := clitest.NewTable(t)
	tt.AddPredictions(`{"instances":[[1,2]]} {"predictions":[0]}`)
	t.Chdir(t.TempDir())
	mustWriteFile(t, "rows.parquet", "old")
	checkUnchanged := func(labels string) {
		t.Helper()
		if diff := cmp.Diff(map[string]string{"rows.parquet": "old", "labels.csv": labels}, clitest.ReadTree(t, ".")); diff != "" {
			t.Errorf("files (-want +got):\n%s", diff)
		}
	}

	for _, tc := range []struct{ flags, labels, want string }{
		{"--format csv", "", "must be chats, evals or rows"},
		{"--format evals --output evals.json", "", "such as NAME.jsonl"},
		{"--format evals --output evals.jsonl", "", "with --format evals. For a predictive model, use --format rows"},
		{"--output rows.csv", "", "rows are written as Parquet"},
		{"--output rows.jsonl --format rows", "", "rows are written as Parquet"},
		{"--format chats", "", "chats as JSON lines"},
		{"--output chats.jsonl", "", "can be exported with --format chats. For a predictive model, use --format rows"},
		{"--output=", "", "set --output"},
		{"--output json", "", "use --format"},
		{"-o chats", "", "use --format"},
		{"--output .", "", "not a regular file"},
		{"--output no/rows.parquet", "", "create no/rows.parquet: no such file"},
		{"--where service=other", "", "no request matches"},
		{"--labels=", "", "must not be blank"},
		{"--labels labels.csv --format chats", "", "only with --format rows"},
		{"--labels labels.csv --output ./labels.csv", "", "would replace"},
		{"--labels labels.csv", "request_id,label\n", "has no labels"},
		{"--labels labels.csv", "request_id|label\na|1", "line 1: the header must name a key and a label"},
		{"--labels labels.csv", "request_id,row\na,1", "line 1: the header must name a key and a label"},
		{"--labels labels.csv", "request_id,y,y\na,1,1", `line 1: the header has the column "y" twice`},
		{"--labels labels.csv", "request_id,y\na,1\n\nb,1,2", "line 4: wrong number of fields"},
		{"--labels labels.csv", "request_id,y\na,\"1\"2", "line 2"},
		{"--labels labels.csv", "request_id,y\na,\"1\n2\"\nb,\xe9", "line 4: the file is not in UTF-8"},
		{"--labels labels.csv", "request_id,row,y\na,0,1\na,-1,1", "line 3: the column row"},
	} {
		mustWriteFile(t, "labels.csv", tc.labels)
		result := cli.Run(t, "export --output rows.parquet --from "+tt.URL+" "+tc.flags)
		if result.Status() != 2 || !strings.Contains(result.Stderr, tc.want) {
			t.Errorf("%s with %q: got %s\nwant status 2 and %q", tc.flags, tc.labels, result, tc.want)
		}
		checkUnchanged(tc.labels)
	}

	mustWriteFile(t, "labels.csv", "")
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	command := export.NewCommand(tableclient.Backends{})
	command.SetArgs([]string{"--output", "rows.parquet", "--from", tt.URL})
	command.SetOut(io.Discard)
	command.SetErr(io.Discard)
	if err := command.ExecuteContext(ctx); err == nil || !strings.Contains(err.Error(), "was interrupted") {
		t.Errorf("got error %v after an interrupt", err)
	}
	checkUnchanged("")
}

func TestExportNamesUnreadableFiles(t *testing.T) {
	t.Parallel()
	tt := clitest.NewTable(t)
	tt.AddPredictions(`
		{"instances":[{"a":1}]} {"predictions":[0]} namespace=damaged
		{"instances":[{"a":2}]} {"predictions":[1]} namespace=intact`)
	tt.MustFlush()
	files, err := filepath.Glob(filepath.Join(tt.Dir, "requests", "month=*", "damaged.*.parquet"))
	if err != nil || len(files) != 1 {
		t.Fatalf("got files %q and error %v, want one file", files, err)
	}
	mustWriteFile(t, files[0], "damaged")
	output := filepath.Join(t.TempDir(), "rows.parquet")
	mustWriteFile(t, output, "old")

	result := cli.RunWithInput(t, "", "export", "--from", tt.Dir, "--output", output)
	if result.Status() != 1 || !strings.Contains(result.Stderr, filepath.Base(files[0])) {
		t.Errorf("got %s\nwant status 1 and the name of the file", result)
	}
	if got, want := formatColumns(t, output, false), "\na: 2\nprediction: 1"; got != want {
		t.Errorf("got columns %q, want %q", got, want)
	}
	if info, err := os.Stat(output); err != nil || info.Mode() != 0o600 {
		t.Errorf("got %v and error %v, want the mode 0600", info, err)
	}
}
