/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package spreadsheet

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"golang.org/x/text/encoding/unicode"
)

func open(content string, keys ...string) (*Sheet, error) {
	return Open(io.NewSectionReader(strings.NewReader(content), 0, int64(len(content))), keys...)
}

// dump returns the header and the rows of a file, with "|" between cells and "/" between rows, or else the error.
func dump(content string, keys ...string) string {
	sheet, err := open(content, keys...)
	if err != nil {
		return err.Error()
	}
	lines := []string{strings.Join(sheet.Header, "|")}
	for row, err := range sheet.Rows() {
		if err != nil {
			return err.Error()
		}
		lines = append(lines, strings.Join(row.Cells, "|"))
	}
	return strings.Join(lines, "/")
}

func TestCSVAsPeopleSaveIt(t *testing.T) {
	const clean = "id,city,n\na,\"Köln, Bonn\",1\nb,x;y;z;w,2\n"
	utf16, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(clean)
	for name, content := range map[string]string{
		"clean":            clean,
		"byte order mark":  "\uFEFF" + clean,
		"UTF-16":           utf16,
		"carriage returns": strings.ReplaceAll(clean, "\n", "\r"),
		"semicolons":       "id;city;n\r\na;Köln, Bonn;1\r\nb;\"x;y;z;w\";2\r\n",
		"tabs":             "id\tcity\tn\na\t \"Köln, Bonn\"\t1\nb\tx;y;z;w\t2",
		"spaces":           " id , city , n\na , \"Köln, Bonn\" , 1\u00a0\nb , x;y;z;w , 2 \n",
		"title":            "Cities, spring\n\n" + clean,
		"padded title":     "Cities, spring;;\n;;\nid;city;n\na;Köln, Bonn;1\nb;\"x;y;z;w\";2\n",
		"empty rows":       ",,\n" + clean + ",,\n \n",
		"repeated header":  clean + "id,city,n\n",
	} {
		for _, keys := range [][]string{nil, {"id"}} {
			if got, want := dump(content, keys...), "id|city|n/a|Köln, Bonn|1/b|x;y;z;w|2"; got != want {
				t.Errorf("%s with the keys %v: got %s, want %s", name, keys, got, want)
			}
		}
	}
}

func TestOddFiles(t *testing.T) {
	for content, want := range map[string]string{
		"a;b\n1,5;2,5\n3,5;4,5\n":  "a|b/1,5|2,5/3,5|4,5",
		"a\n1\n\"\"\nx;y\n":        "a/1//x;y",
		",a\n0,1\n":                "|a/0|1",
		"a\tb\tc\n\t\t1\n":         "a|b|c/||1",
		"a,b\n\"x \"\" y\",1\n":    `a|b/x " y|1`,
		"a,b\n1,2\nK\xf6ln,3\n":    "line 3: the file is not in UTF-8",
		"a\x00,\x00b\x00\n\x00":    "the file is not in UTF-8",
		"a,b\nx,1\ny,1,234\nz,2\n": "line 3: wrong number of fields",
		"a,b\nx,1\n\"y,1\n":        "line 3: extraneous or missing",
		"\xd0\xcf\x11\xe0":         "the file is an .xls workbook",
		" \n,,\n":                  "the file is empty",
	} {
		if got := dump(content); !strings.HasPrefix(got, want) {
			t.Errorf("%q: got %s, want %s", content, got, want)
		}
	}
}

func TestRespell(t *testing.T) {
	for _, test := range []struct{ header, names, want string }{
		{"Request ID,LABEL,Other", "request_id,label", "[request_id label Other]"},
		{"Age,age", "age", "[Age age]"},
		{"age", "Age,age", "[age]"},
		{"AGE", "Age,age", "spell it exactly"},
		{"AGE,Age", "age", "spell one exactly"},
		{"age,age", "age", "twice"},
	} {
		got := fmt.Sprint(Respell(strings.Split(test.header, ","), strings.Split(test.names, ",")))
		if !strings.Contains(got, test.want) {
			t.Errorf("%s for %s: got %s, want %s", test.header, test.names, got, test.want)
		}
	}
}

// column returns a sheet whose second column has the cells, which are separated by "|", and the first of them.
func column(t *testing.T, separator, cells string) (*Sheet, string) {
	t.Helper()
	start := "\nx" + separator + `"`
	sheet, err := open("a" + separator + "b" + start + strings.ReplaceAll(cells, "|", `"`+start) + `"`)
	if err != nil {
		t.Fatal(err)
	}
	first, _, _ := strings.Cut(cells, "|")
	return sheet, first
}

func TestNumber(t *testing.T) {
	// An empty want is an error.
	for _, test := range []struct{ separator, cells, want string }{
		{",", "1.234", "1.234"}, {",", "1,234", ""}, {",", "1,234|0.5", ""}, {",", "0,5", "0.5"},
		{",", "1,234.5", "1234.5"}, {",", "1,234,567", "1234567"}, {",", "−1 234", "-1234"}, {",", "４２", "42"},
		{";", "1,234", "1.234"}, {";", "1.234", ""}, {";", "1.234|0,5", "1234"}, {";", "1.234|0.5", "1.234"},
		{";", "1.234|0.5|0,5", ""}, {";", "-1.234,5", "-1234.5"}, {";", "1,5E-3", "1.5E-3"},
		{"\t", "1.234", "1.234"}, {"\t", "1,234", ""}, {"\t", "1,234|0,5", "1.234"},
		{",", "2.293|4.245,85", ""}, {",", "2.293|4,245.85", "2.293"},
		{",", "50%", ""}, {",", "$5", ""}, {";", "1,2,3", "1,2,3"}, {";", "05.01.2027", "05.01.2027"},
	} {
		sheet, cell := column(t, test.separator, test.cells)
		if got, err := sheet.Number(cell, 1); got != test.want || (err != nil) != (test.want == "") {
			t.Errorf("%s beside %q: got %q and the error %v, want %q", test.cells, test.separator, got, err, test.want)
		}
	}
}

func TestTime(t *testing.T) {
	for want, forms := range map[string][]string{
		"2027-04-03T14:05:00Z": {
			"2027-04-03 14:05", "2027-04-03T14:05:00", "2027-04-03 16:05:00+02:00", "2027-04-03 16:05:00 +0200",
			"2027-04-03 14:05:00+00", "2027-04-03 14:05:00.000 UTC", "2027/04/03 2:05 pm", "3.4.2027 14:05",
			"Apr 3, 2027, 2:05:00 PM", "03/04/2027 14:05|13/04/2027", "4/3/2027 14:05|4/13/2027",
		},
		"2027-04-13T00:00:00Z": {"2027-04-13", "13/04/2027", "4/13/2027", "13-04-2027", "13 April 2027"},
		"2027-04-04T00:00:00Z": {"04/04/2027"},
		"error":                {"03/04/2027", "03/04/2027|13/04/2027|04/13/2027", "13/04/27", "13.04.27"},
		"no time":              {"today", "2027-02-30", "2027-04-03 14:05 CET", "46000"},
	} {
		for _, cells := range forms {
			sheet, cell := column(t, ",", cells)
			parsed, isTime, err := sheet.Time(cell, 1)
			got := parsed.UTC().Format(time.RFC3339)
			if err != nil {
				got = "error"
			} else if !isTime {
				got = "no time"
			}
			if got != want {
				t.Errorf("%s: got %s, want %s", cells, got, want)
			}
		}
	}
}

func TestLimitOfALine(t *testing.T) {
	const start = "a,b\n\"two\nlines\",1\n"
	for line, isValid := range map[string]bool{
		strings.Repeat("x", MaxLineBytes-2) + ",1":      true,
		strings.Repeat("x", MaxLineBytes-1) + ",1":      false,
		`"` + strings.Repeat("x\n", MaxLineBytes/2):     false,
		strings.Repeat(",", maxLineCells-1):             true,
		strings.Repeat(",", maxLineCells):               false,
		`"` + strings.Repeat(",", maxLineCells) + `",1`: true,
	} {
		if got := dump(start + line + "\n"); strings.Contains(got, "line 4: it exceeds") == isValid {
			t.Errorf("a line of %d bytes that begins with %.5q: got %.200s", len(line), line, got)
		}
	}
}

func TestLimitOfACell(t *testing.T) {
	run := func(bytes int) string { return "<r><t>" + strings.Repeat("x", bytes) + "</t></r>" }
	unfinished := "<t>" + strings.Repeat("x", 3*MaxLineBytes)
	for i, test := range []struct {
		text io.Reader
		want error
	}{
		{strings.NewReader(run(MaxLineBytes)), nil},
		{strings.NewReader(run(MaxLineBytes/2) + run(MaxLineBytes/2+1)), errCellTooLong},
		// The limit must apply before the end of the text.
		{io.MultiReader(strings.NewReader(unfinished), iotest.ErrReader(io.ErrClosedPipe)), errCellTooLong},
	} {
		part := io.MultiReader(strings.NewReader(`<c t="inlineStr"><is>`), test.text, strings.NewReader("</is></c>"))
		if _, err := new(cellReader).readRows(part); !errors.Is(err, test.want) {
			t.Errorf("cell %d: got the error %v, want %v", i, err, test.want)
		}
	}
}
