/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
)

var rewritesGolden = flag.Bool("rewrite", false, "write the current verdicts to testdata/verdicts.golden")

// plantedValue is a value that occurs once in a text of the corpus.
type plantedValue struct {
	text     string
	isSecret bool
}

// corpusWriter writes a text with secrets and harmless neighbours. Each text has its own seed.
type corpusWriter struct {
	*rand.Rand
	planted []plantedValue
}

func (w *corpusWriter) plant(text string, isSecret bool) string {
	w.planted = append(w.planted, plantedValue{text: text, isSecret: isSecret})
	return text
}

func (w *corpusWriter) word() (word string) {
	for range 4 {
		word += pick(w.Rand, strings.Fields("ba de fi go ku la me ni po ru sa te vi wo zu")...)
	}
	return word
}

func (w *corpusWriter) number() string {
	return fmt.Sprint(1_000_000 + w.IntN(9_000_000))
}

func (w *corpusWriter) secret() string {
	return w.plant(pick(w.Rand, w.number(), w.word(), w.word()+"-7Q", w.word()+" "+w.word(), "+1 "+w.number()), true)
}

// rows returns a header and two rows. The column with the name, unless that is empty, has secrets.
func (w *corpusWriter) rows(name string, others ...string) [][]string {
	rows := [][]string{others, nil, nil}
	for i := range others {
		for row := 1; row < len(rows); row++ {
			rows[row] = append(rows[row], w.plant([]string{w.word(), w.number()}[i%2], false))
		}
	}
	if name != "" {
		column := w.IntN(len(others) + 1)
		for row, cell := range []string{name, w.secret(), w.secret()} {
			rows[row] = slices.Insert(rows[row], column, cell)
		}
	}
	return rows
}

// corpusFormat writes rows, of which the first is the header.
type corpusFormat func(rows [][]string) string

func separated(opening, separator, closing string) corpusFormat {
	return func(rows [][]string) string {
		var lines []string
		for _, row := range rows {
			lines = append(lines, opening+strings.Join(row, separator)+closing)
		}
		if opening != "" {
			lines = slices.Insert(lines, 1, strings.Repeat("|---", len(rows[0]))+"|")
		}
		return strings.Join(lines, "\n")
	}
}

// labelled takes the formats of the whole, of a row and of a name with its value, each with what joins its parts.
// The last is one for record.join.
func labelled(whole, betweenRows, row, betweenFields, field string) corpusFormat {
	return func(rows [][]string) string {
		var records []string
		for _, values := range rows[1:] {
			records = append(records, fmt.Sprintf(row, record{names: rows[0], values: values}.join(field, betweenFields)))
		}
		return fmt.Sprintf(whole, strings.Join(records, betweenRows))
	}
}

var (
	// literalFormats are those in which a string loses its credentials without a rule.
	literalFormats = []corpusFormat{
		labelled("[%s]", ", ", "{%s}", ", ", `"N": Q`),
		labelled("[%s, ...]", ", ", "{%s}", ", ", `"N": Q`),
		labelled("%s", "\n", "{%s}", ",", `"N":Q`),
		labelled("[%s]", ", ", "{%s}", ", ", "'N': 'V'"),
	}
	tableFormats = []corpusFormat{
		separated("", ",", ""), separated("", ",", ""), separated("", ",", ""), separated("", ", ", ""),
		separated("", ";", ""), separated("", "\t", ""), separated("| ", " | ", " |"),
	}
	allFormats = slices.Concat(literalFormats, tableFormats, []corpusFormat{
		labelled("%s", "\n", "- %s", "\n  ", "N: V"),
		labelled("%s", "\n", "<row>%s</row>", "", "<N>V</N>"),
		labelled("%s", "\n", "add(%s)", ", ", "N=Q"),
		labelled("%s", "\n", "%s", "\n", `<add key="N" value=Q/>`),
	})
)

// withCredential returns a tool's result for the default masking.
func (w *corpusWriter) withCredential() string {
	name := pick(w.Rand, "password", "dbPassword", "X-Api-Key", "access_token", "Guest Wi-Fi network password")
	rows := w.rows(name, "owner")
	if w.IntN(4) > 0 {
		rows[0] = append(rows[0], pick(w.Rand, "has_password", "pad_token", "I forgot my password", "Wrong email or password",
			"Create new secret key", "Problems after changing password", "Enter the new password", "Missing admin API key"))
		rows[1] = append(rows[1], w.plant("Bitte "+w.word()+" eingeben", false))
		rows[2] = append(rows[2], w.plant(pick(w.Rand, w.word(), w.number(), "^1.7.1", "false"), false))
	}
	return pick(w.Rand, literalFormats...)(rows)
}

// withField returns a prompt for the rules of the corpus.
func (w *corpusWriter) withField() string {
	name := pick(w.Rand, "salary", "baseSalary", "PHONE", "Phone Number", "Salary after tax deductions", "api_key")
	format := pick(w.Rand, allFormats...)
	text := format(w.rows(name, []string{"owner", "units"}[:1+w.IntN(2)]...))
	text = fmt.Sprintf(pick(w.Rand, "%s\n\n", "%s\n\n", "```\n%s\n```\n", "<doc>\n%s\n</doc>\n", "Here it is:\n%s\n"), text)
	switch w.IntN(8) {
	case 0, 1:
		return text + w.plant(pick(w.Rand, "Who is above 50,000?", "Compare Q1, Q2 and Q3.", "Sort them, and be brief",
			"Which, if any, reach 9000?", "List the top 3, please:", "Add 1,5 percent!"), false)
	case 2, 3:
		other := w.rows("", []string{"item", "stock", "shelf", "cost"}[:2+w.IntN(3)]...)
		return text + pick(w.Rand, format, pick(w.Rand, allFormats...))(other)
	case 4:
		return text + pick(w.Rand, tableFormats...)(w.rows("salary", "item"))
	case 5:
		code := pick(w.Rand, `<a title="Phone support">%s</a>`, `x = a ? "No phone given" : %q`, "if kind == 'phone call':\n  %s()")
		return text + fmt.Sprintf(code, w.plant(w.word(), false))
	case 6:
		return text + "Ask " + w.plant(w.word()+"@example.com", true) + " about " + w.plant(w.word(), false)
	}
	return text + "Charge " + w.plant("4111 1111 1111 1111", true) + " for order " + w.plant(w.number(), false)
}

// withContinuedTable returns a table that goes on after a break, with a row that may be irregular.
func (w *corpusWriter) withContinuedTable() string {
	rows := w.rows("salary", "owner", "units")
	rows[0], rows[1] = append(rows[0], "note"), append(rows[1], "new")
	rows[2] = append(rows[2], pick(w.Rand, nil, []string{"When is my raise?"}, []string{"part time", "remote."})...)
	text := pick(w.Rand, tableFormats...)(rows)
	above, last, _ := strings.CutLast(text, "\n")
	return above + pick(w.Rand, "\n\n", "\r\n\r\n", "\n</doc>\n<doc>\n", "\n...\n") + last
}

// The file records what happens, not what is desirable: the verdicts in capitals are the known limits of the readers.
func TestVerdictsStayAsTheyAre(t *testing.T) {
	const path = "testdata/verdicts.golden"
	rules := redaction.Rules{Fields: []string{"salary", "phone"}, Values: []string{"email", "card", "secret"}}
	// The keys say whether a value is a secret, and whether it is still there.
	verdicts := map[[2]bool]string{
		{true, false}: "masked", {true, true}: "LEAKED", {false, true}: "kept", {false, false}: "DESTROYED",
	}
	var got strings.Builder
	for stream, part := range []struct {
		name     string
		count    uint64
		redactor *redaction.Redactor
		write    func(*corpusWriter) string
	}{
		{"default", 80, newRedactor(t), (*corpusWriter).withCredential},
		{"rules", 240, newRedactor(t, rules), (*corpusWriter).withField},
		{"continued", 60, newRedactor(t, rules), (*corpusWriter).withContinuedTable},
	} {
		for seed := range part.count {
			w := &corpusWriter{Rand: rand.New(rand.NewPCG(seed, uint64(stream)))}
			text := part.write(w)
			body := message(pick(w.Rand, text, text, `{"output": `+quote(text)+"}"))
			result := redactRequest(part.redactor, body)
			fmt.Fprintf(&got, "%s %d: %q\n", part.name, seed, text)
			for _, value := range w.planted {
				if strings.Count(body, value.text) != 1 {
					t.Fatalf("%q must occur once in %s", value.text, body)
				}
				// A secret has leaked if its last word stays.
				wanted := value.text
				if value.isSecret {
					wanted = wanted[strings.LastIndexByte(wanted, ' ')+1:]
				}
				fmt.Fprintf(&got, "\t%s %s\n", verdicts[[2]bool{value.isSecret, strings.Contains(result, wanted)}], value.text)
			}
		}
	}
	if *rewritesGolden {
		if err := os.WriteFile(path, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got.String()); diff != "" {
		t.Errorf("verdicts have changed. If that is intended, run this test with -rewrite (-want +got):\n%s", diff)
	}
}
