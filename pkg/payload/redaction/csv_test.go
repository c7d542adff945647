/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction_test

import (
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
	"github.com/sidenote-dev/sidenote/pkg/payload/rewrite"
)

func redactSalary(t *testing.T, contentType, text string) string {
	t.Helper()
	redactor, _ := redaction.New(labels, redaction.Rules{Fields: []string{"salary"}})
	body := payload.Body{ContentType: contentType, Data: []byte(text)}
	got, err := redactor.Body("/", rewrite.Source{Decoder: payload.ForPath("/"), Body: body}, 1<<10)
	if err != nil {
		t.Errorf("%q as %s: %v", text, contentType, err)
	}
	return string(got.Data)
}

func TestHeaderBelowTitle(t *testing.T) {
	titles := []string{
		"Staff list", "sep=;", "sep=,", ";", ",,", "", " ", "Staff list;", "Staff, 2025", "Salary list", "Salary list;",
		"Salary list,", "Team;Sales\nYear;2025", "Staff\tlist\r\n\r", "a,b\n1,2\n", `"Staff; all"`,
	}
	tables := []string{
		"Age|Salary\n31|71001\n", "Salary|Age\r\n71001|31", "\"Age\"|\"Salary\"\n\"31\"|\"71001\"\n",
		"First name|Last name|Home town|Salary|2025\nAda|L|Ulm|71001|1\n",
	}
	for _, contentType := range []string{"text/csv", "text/plain"} {
		for _, title := range titles {
			for _, table := range tables {
				for _, separator := range []string{",", ";", "\t"} {
					text := title + "\n" + strings.ReplaceAll(table, "|", separator)
					if got := redactSalary(t, contentType, text); strings.Contains(got, "71001") {
						t.Errorf("%q as %s: got %q", text, contentType, got)
					}
				}
			}
		}
	}
}

func TestExtentOfMaskInCSV(t *testing.T) {
	for _, test := range []struct{ contentType, text, want string }{
		{"text/csv", "Name,Salary\nAda,1\nLind,Mara,71001,5\n", "Name,Salary\nAda,***\n***,***,***,***\n"},
		{"text/csv", "Staff;\nAge;Salary\n31;71001\n", "Staff;\nAge;Salary\n31;***\n"},
		{"text/csv", "Staff\nAge,Salary\n31,71001\n", "Staff\nAge,Salary\n31,***\n"},
		{"text/csv", "Staff\nAge;Salary\n31;71001\n", "Staff\nAge;Salary\n***\n"},
		{"text/csv", "Staff\nSalary\n71001\n", "Staff\nSalary\n***\n"},
		{"text/csv", "Name, first;Salary\nAda;71001,5\n", "Name, first;Salary\n***,***\n"},
		{"text/csv", "Weight, kg;Salary\n70;71001\n", "Weight, kg;Salary\n70;***\n"},
		{"text/csv", "\"a;b\",Salary\n1,71001\n", "\"a;b\",Salary\n1,***\n"},
		{"text/csv", "Salary,Topic\nhigh,salary\nlow,rent\n", "Salary,Topic\n***,salary\n***,***\n"},
		{"text/csv", "Age,Annual gross salary in EUR\n31,71001\n", "Age,Annual gross salary in EUR\n31,***\n"},
		{"text/csv", "31,Is my salary late again\n32,Hi\n", "31,Is my salary late again\n32,Hi\n"},
		{"text/plain", "Staff\nAge;Salary\n31;71001\n", "Staff\nAge;Salary\n31;***\n"},
	} {
		if got := redactSalary(t, test.contentType, test.text); got != test.want {
			t.Errorf("%q as %s: got %q, want %q", test.text, test.contentType, got, test.want)
		}
	}
}

func TestValuesAreNoHeaders(t *testing.T) {
	for text, contentType := range map[string]string{
		"Staff list\nAge;Height\n31;171\n":              "text/csv",
		"kind,amount\nsalary,100\nrent,200\n":           "text/csv",
		",topic\n0,salary; bonus\n1,rent\n":             "text/csv",
		"text\n\"Hello, my salary, is it late?\"\nHi\n": "text/csv",
		"Topics\nsalary, rent\nThat is all.\n":          "text/plain",
	} {
		if got := redactSalary(t, contentType, text); got != text {
			t.Errorf("%q as %s: got %q", text, contentType, got)
		}
	}
}
