/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/xuri/excelize/v2"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
)

func TestScoresAsPeopleSaveThem(t *testing.T) {
	t.Parallel()
	_, run := newTable(t)
	const file = "Reviews;;;;\n;;;;\nExchange;Name;Value;Time;Remarks\n" +
		"exchange-1; quality ;0,5;02.01.2026 03:04;ask again\n;;;;\nexchange-1;polite;Yes;;\n"
	clitest.CheckResult(t, run(file, "score -f -"), 0, "Attached 2 of 2", `ignored: "Remarks"`)
	clitest.CheckResult(t, run("", "find"), 0, "polite=1  quality=0.5")
	clitest.CheckResult(t, run("", "show exchange-1 -o json"), 0, "2026-01-02T03:04:00Z")

	const start = "exchange,name,value,time\nexchange-2,a,1,\n"
	clitest.CheckResult(t, run(start+`exchange-2,b,"1,234",`, "score -f -"), 2, `line 3: invalid value: "1,234" can be`)
	clitest.CheckResult(t, run(start+"exchange-2,b,1,03/04/2026", "score -f -"), 2, "line 3", "YYYY-MM-DD")
	clitest.CheckResult(t, run("", "find score.a=1"), 2, `unknown score "score.a"`)
}

func TestReviewOfADownload(t *testing.T) {
	t.Parallel()
	// The list has exchange-2 first.
	added := [][]any{{"Quality", "Polite", "language"}, {nil, "no", "no"}, {0.5, "yes", "de"}}
	for format, review := range map[string]func(*testing.T, string) string{
		"csv": func(_ *testing.T, download string) string {
			lines := strings.Split(download, "\n")
			return lines[0] + ",Quality,Polite,language\n" + lines[1] + ",,no,no\n" + lines[2] + ",0.5,yes,de\n"
		},
		"xlsx": func(t *testing.T, download string) string {
			book, err := excelize.OpenReader(strings.NewReader(download))
			if err != nil {
				t.Fatal(err)
			}
			for i, cell := range []string{"BA1", "BA2", "BA3"} {
				if err := book.SetSheetRow("Sheet1", cell, &added[i]); err != nil {
					t.Fatal(err)
				}
			}
			packed, err := book.WriteToBuffer()
			if err != nil {
				t.Fatal(err)
			}
			return packed.String()
		},
	} {
		t.Run(format, func(t *testing.T) {
			_, run := newTable(t)
			clitest.CheckResult(t, run("", "score exchange-1 helpful=1"), 0)
			file := review(t, run("", "find -o "+format).Stdout)

			clitest.CheckResult(t, run(file, "score -f -"), 2, `added columns are "Quality", "Polite", "language"`)
			clitest.CheckResult(t, run(file, "score -f - --column typo"), 2, `does not include the column "typo"`)
			clitest.CheckResult(t, run(file, "score -f - --column score.helpful"), 2, "belongs to the download",
				`add a column "helpful"`)
			clitest.CheckResult(t, run(file, "score -f - --column helpful"), 2, `add a column "helpful"`, "replace the scores")
			clitest.CheckResult(t, run(file, "score -f - --column quality"), 0, `ignored: "Polite", "language". `)
			for range 2 {
				clitest.CheckResult(t, run(file, "score -f - --column quality --column polite --column language"), 0,
					"Attached 5 of 5")
			}
			clitest.CheckResult(t, run("", "find"), 0,
				"helpful=1  language=de  polite=1  quality=0.5\n", "language=no  polite=0\n")
			if shown := run("", "show exchange-1 -o json"); strings.Count(shown.Stdout, `"name":"quality"`) != 1 {
				t.Errorf("want the score once, got %s", shown)
			}
		})
	}
}

func TestFailedFormulaIsNoLabel(t *testing.T) {
	t.Parallel()
	_, run := newTable(t)
	const review = "correlation_id,a\nexchange-1,#1\nexchange-2,"
	clitest.CheckResult(t, run(review+"#N/A", "score -f - --column a"), 2, "line 3", "error of a formula")
	clitest.CheckResult(t, run("exchange,name,label\nexchange-1,a,#REF!", "score -f -"), 2, "line 2", "error of a formula")
	clitest.CheckResult(t, run(review+"N/A", "score -f - --column a"), 0, "Attached 2 of 2")
}

func TestReviewScoresTheHopOfItsRow(t *testing.T) {
	t.Parallel()
	server, run := newTable(t)
	for _, component := range []string{"transformer", "predictor"} {
		event := cloudevents.New()
		event.SetID("shared")
		event.SetSource("my-model")
		event.SetTime(time.Now().Add(-time.Minute))
		event.SetType("io.kubeflow.serving.inference.response")
		event.SetExtension("emptybody", "true")
		event.SetExtension("unpaired", "true")
		event.SetExtension("component", component)
		if err := server.Handler.Ingest(t.Context(), &event); err != nil {
			t.Fatal(err)
		}
		server.MustFlush()
	}
	var file string
	for line := range strings.Lines(run("", "find -o csv").Stdout) {
		added := ",,"
		switch {
		case file == "":
			added = ",both,one"
		case strings.Contains(line, "transformer"):
			added = ",1,3"
		case strings.Contains(line, "shared"):
			added = ",2,"
		}
		file += strings.TrimSpace(line) + added + "\n"
	}
	for _, flags := range []string{"", " --where component=predictor"} {
		clitest.CheckResult(t, run(file, "score -f - --column both --column one"+flags), 0, "Attached 3 of 3")
		clitest.CheckResult(t, run("", "find --where component=transformer"), 0, "both=1  one=3\n")
		clitest.CheckResult(t, run("", "find --where component=predictor"), 0, "both=2\n")
	}
}

func TestCommentsOfAReview(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		header, flags string
		// want has the explanations of the scores grade and tone.
		want, wantNote string
	}{
		{"grade,tone,explanation,x", "--column grade", `"first"`, `rate them: "exchange-2"`},
		{"grade,tone,Comment,x", "--column grade", "", `ignored: "tone", "Comment", "x"`},
		{"Grade,tone,x,Grade Explanation", "--column grade", `"second"`, ""},
		{"grade,tone,explanation,grade_explanation", "--column grade", `"second"`, `ignored: "tone", "explanation"`},
		{"grade,tone,tone_explanation,grade_explanation", "--column grade --column tone", `"second" "first"`, ""},
		{"grade,tone,explanation,x", "--column grade --column tone", "", `ignored: "explanation"`},
		{"grade,tone,x,grade_explanation", "--column grade --column grade_explanation", "", ""},
	} {
		_, run := newTable(t)
		file := "correlation_id," + test.header + "\nexchange-1,1,kind,first,second\nexchange-2,,,unrated,\n"
		clitest.CheckResult(t, run(file, "score -f - "+test.flags), 0, test.wantNote)
		var got []string
		for _, match := range explanationField.FindAllStringSubmatch(run("", "find -o json").Stdout, -1) {
			got = append(got, match[1])
		}
		if strings.Join(got, " ") != test.want {
			t.Errorf("%+v: got the explanations %s", test, got)
		}
	}
}

var explanationField = regexp.MustCompile(`"explanation":("\w+")`)

func TestFormulaWithoutAResultFailsOnlyWhereItIsRead(t *testing.T) {
	t.Parallel()
	header := []any{"correlation_id", "input", "grade", "explanation"}
	for cell, want := range map[string]string{
		"B2": "", "C1": "the name of column 3", "A2": "column correlation_id", "C2": "column grade", "D2": "column explanation",
	} {
		book := excelize.NewFile()
		_, err := book.NewSheet("Summary")
		err = errors.Join(err, book.SetCellFormula("Summary", "A1", "1+1"), book.SetSheetRow("Sheet1", "A1", &header),
			book.SetSheetRow("Sheet1", "A2", &[]any{"exchange-1", "Hello", 1, "Good"}),
			book.SetCellValue("Sheet1", cell, nil), book.SetCellFormula("Sheet1", cell, "== Notes ==="))
		packed, packErr := book.WriteToBuffer()
		if err := errors.Join(err, packErr); err != nil {
			t.Fatal(err)
		}
		_, run := newTable(t)
		if result := run(packed.String(), "score -f - --column grade"); want == "" {
			clitest.CheckResult(t, result, 0, "Attached 1 of 1")
		} else {
			clitest.CheckResult(t, result, 2, want, "has not been calculated")
		}
	}
}

func TestErrorsOfAFileNameTheirCause(t *testing.T) {
	t.Parallel()
	_, run := newTable(t)
	const header = "exchange,name,value\nexchange-1,quality,1\n"
	for file, want := range map[string]string{
		header + "exchange-2,Quality,1":                  "line 3: the score names quality and Quality differ only in case",
		header + "exchange-2,Qualität,1":                 "Only ASCII letters",
		header + strings.Repeat("x", 5<<20):              "line 3: it exceeds 4 MiB",
		"\n{" + strings.Repeat(" ", 5<<20):               "line 2: it exceeds 4 MiB",
		`[ {"exchange": "exchange-1", "name": "grade"}]`: "JSON array",
	} {
		clitest.CheckResult(t, run(file, "score -f -"), 2, want)
	}
}
