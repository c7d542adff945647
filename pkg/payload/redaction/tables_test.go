/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
)

func prefixLines(prefix func(number int) string) func(string) string {
	return func(table string) string {
		lines := strings.Split(table, "\n")
		for i := range lines {
			lines[i] = prefix(i+1) + lines[i]
		}
		return strings.Join(lines, "\n")
	}
}

var wrappings = []func(table string) string{
	func(table string) string { return table },
	func(table string) string { return "<context>" + table + "\n</context>" },
	func(table string) string { return "Here is the data: " + table },
	func(table string) string { return strings.ReplaceAll(table, "\n", "\r\n") },
	func(table string) string {
		return fmt.Sprintf("[Document(metadata={'a': 1, 'b': 2}, page_content=%q)]", table)
	},
	func(table string) string {
		return "{'stdout': '" + strings.ReplaceAll(table, "\n", `\n`) + "', 'code': 0}"
	},
	prefixLines(func(int) string { return "> " }),
	prefixLines(func(int) string { return "+" }),
	prefixLines(func(number int) string { return fmt.Sprintf("%6d\t", number) }),
	prefixLines(func(number int) string { return fmt.Sprintf("%d→", number) }),
	prefixLines(func(number int) string { return fmt.Sprintf("staff.csv:%d:", number) }),
}

// Whatever wraps a table, and whatever odd lines it has, the column leaks in no row, and regular rows keep their city.
func TestNoLaterRowOfATableLeaks(t *testing.T) {
	redactor := newRedactor(t, redaction.Rules{Fields: []string{"salary"}})
	random := rand.New(rand.NewPCG(187, 4))
	for range 3000 {
		separator, column := pick(random, ",", ";", "\t", " | "), random.IntN(3)
		row := func(value string, others ...string) string {
			line := strings.Join(slices.Insert(others, min(column, len(others)), value), separator)
			if separator == " | " {
				return "| " + line + " |"
			}
			return line
		}
		lines := []string{row(pick(random, "salary", "Annual base salary (EUR)"), "city", pick(random, "note", "age>50", "2026"))}
		if separator == " | " {
			lines = append(lines, "|---|---|---|")
		}
		for range 1 + random.IntN(5) {
			switch value := pick(random, "7135791", "MADEUP", "very MADEUP"); random.IntN(8) {
			case 0:
				lines = append(lines, row(value, "Umea"))
			case 1:
				lines = append(lines, row(value, "Umea", "part time", " remote"))
			case 2:
				lines = append(lines, pick(random, "", "...", "(12 rows omitted)"), pick(random, "", "..."))
			}
			lines = append(lines, row(pick(random, "7135791", "MADEUP", "very MADEUP"), "Utrecht", pick(random, "", "new hire", "12")))
		}
		text := pick(random, wrappings...)(strings.Join(lines, "\n"))
		got := redactRequest(redactor, message(text))
		if strings.Contains(got, "7135791") || strings.Contains(got, "MADEUP") || strings.Count(got, "Utrecht") != strings.Count(text, "Utrecht") {
			t.Fatalf("%q became %s", text, got)
		}
	}
}

// checkProse redacts prompts, which must lose each MADEUP, and keep each Utrecht.
func checkProse(t *testing.T, texts ...string) {
	t.Helper()
	redactor := newRedactor(t, redaction.Rules{Fields: []string{"salary"}})
	for _, text := range texts {
		got := redactRequest(redactor, message(text))
		if strings.Contains(got, "MADEUP") || strings.Count(got, "Utrecht") != strings.Count(text, "Utrecht") {
			t.Errorf("%q became %s", text, got)
		}
	}
}

func TestQuotesHideNoTable(t *testing.T) {
	checkProse(t,
		`"""city,salary`+"\n"+`Utrecht,MADEUP"""`,
		`"salary,city`+"\n"+`MADEUP,Utrecht"`,
		`Data: "salary";"city"`+"\n"+`"MADEUP";"Utrecht"`,
		`Document(page_content='"city","salary"\n"Utrecht","MADEUP"')`,
	)
}

func TestOddRowIsNoProse(t *testing.T) {
	checkProse(t,
		"city,salary\nUtrecht,MADEUP\nUmea, part time, about MADEUP\nUtrecht,MADEUP",
		"city,salary\nUtrecht,MADEUP\nUmea, MADEUP per year, more or less.",
		"city,salary\nUtrecht,MADEUP\nUmea, about MADEUP",
		"city,salary\nUtrecht,MADEUP\nWho earns most, Ghent, Umea or Utrecht?",
		"city,salary\nUtrecht,MADEUP\n\nSort by city, and begin with Utrecht",
	)
}

func TestSpacedHeaderAndYear(t *testing.T) {
	checkProse(t,
		"home town, salary\nUtrecht, MADEUP\nUtrecht, MADEUP",
		"Who earns most, Ada or Mara?\nsalary,2025\nMADEUP,Utrecht",
		"city,note,salary\nUmea,new,MADEUP\nsalary,2025,city\nMADEUP,1,Umea",
		"city,note,salary\nUmea,salary,12\nUmea,Utrecht,MADEUP",
		"1999,salary\nUtrecht,MADEUP",
		"Compare the bonus, salary\nThanks, Utrecht",
	)
}

func TestValueApartFromItsName(t *testing.T) {
	checkProse(t,
		"- value: \"MADEUP(1)\"\n  name: SALARY\n- value: Utrecht\n  name: CITY",
		`<add value="a{MADEUP" key="salary"/><add value="Utrecht"/><add key="salary"/>`,
		"pay --salary \\\n  MADEUP --city Utrecht",
		"pay --salary \\\n  --Utrecht",
	)
}

// A search of the rest of the text for each flag would not end within the time limit of the tests.
func TestManyFlagsTakeLinearTime(t *testing.T) {
	checkProse(t, strings.Repeat("--salary [MADEUP"+strings.Repeat("!", 50)+" ", 100_000)+"Utrecht")
}

func TestSentenceAfterABreakStays(t *testing.T) {
	for _, table := range []string{"name,salary\nAda,MADEUP1", "name,salary,age\nAda,MADEUP1,3", "a, b, salary\nc, d, MADEUP1"} {
		for _, gap := range []string{"\n\n", "\r\n\r\n", "\n```\n", "\n</doc>\n<doc>\n", "</doc>\n", "\n\nQuestion\n"} {
			checkProse(t,
				table+gap+"Who in Utrecht earns over 50,000?",
				table+gap+"Compare Utrecht Q1, Utrecht today and the rest.",
				table+gap+"Take Utrecht in Q1.\nList Utrecht from 1,250,000 on, Utrecht first:",
			)
		}
	}
}

func TestRowAfterABreakIsNoSentence(t *testing.T) {
	const table = "name,salary,note\nAda,MADEUP1,new\n"
	checkProse(t,
		table+"\nBob,MADEUP1,When is my raise?",
		table+"\nBob,MADEUP1...",
		table+"\nMADEUP 1,5000.",
		table+"Bob, MADEUP1, part time, remote.",
		table+"\nBob,MADEUP1,new\nCy, MADEUP1, part time, remote.",
		table+"\n\"Dear all, hello.\nBob\",MADEUP1,new",
		"name, salary, note\nAda, MADEUP1, new\n\nBob, MADEUP1, When is my raise?",
		"name, salary, note\nAda, MADEUP1, new\n\nBob, MADEUP1...",
		"name,salary,note\nAda, MADEUP1, new\n\nBob, MADEUP1, When is my raise?",
		"name,salary,note\n\nAda, MADEUP1, New hire.\n\nBob, MADEUP1, On leave.",
		"| name | salary | note\n|---|---|---\n| Ada | MADEUP1 | new\n\n| Bob | MADEUP1 | Why?",
		"salary\tnote\tage\nMADEUP1\tnew\t3\n\n\tMADEUP1.",
	)
}

func TestAnotherTableAfterABreak(t *testing.T) {
	const table, other = "name,salary,age\nAda,MADEUP1,3\n", "city,stock\nUtrecht,412\n\"Utrecht, NL\",96\n"
	checkProse(t,
		table+"\n"+other,
		table+"</doc>\n<doc>\n"+other+"\nIs Utrecht above 1,000?",
		table+"\n"+other+"\nBob,MADEUP1,4\nCy,MADEUP1",
		table+"\n"+other+"\nCy,MADEUP1",
		table+"\n"+other+"Bob,MADEUP1,4\nCy,MADEUP1",
		table+"\n"+other+"salary,city\nMADEUP1,Utrecht",
		table+"\nkey,value\nsalary,MADEUP1",
		// These are rows.
		table+"Bob,MADEUP\nCy,MADEUP",
		table+"\nBob,MADEUP1\nCy,MADEUP1",
		table+"\nBob,MADEUP\nCy,MADEUP,4",
		table+"\nBob,\"MADEUP, net\",old\nCy,\"MADEUP, net\",young",
		table+"\nHello, here is more:\nCy,MADEUP1",
	)
}

func TestHeaderWithTheWordsOfAMessage(t *testing.T) {
	checkProse(t, "city,Salary after tax deductions\nUtrecht,MADEUP", "Hourly wage or salary,city\nMADEUP,Utrecht")
}

func TestQuotedKeyIsReadWhole(t *testing.T) {
	checkProse(t,
		`[{'Salary in EUR': 'MADEUP', 'City': 'Utrecht', 'Net salary (2026)': ['MADEUP', 'MADEUP']}]`,
		`[{"City": "Utrecht", "Ada's salary now" : "+1 MADEUP"}, ...]`,
		"{\n  \"Salary per year\": \"MADEUP\",\n  \"City\": \"Utrecht\",\n[truncated]",
		`Got {"out": "{\"Salary per year\": \"MADEUP\", \"City\": \"Utrecht\"`,
		`{u' Salary per year': u'MADEUP', 'Salary: net': 'MADEUP', 'City': 'Utrecht'}`,
		`for row in [{'City': 'Utrecht', 'Salary per year': 'MADEUP'}]:`,

		`<a title="Salary survey">Utrecht</a>`,
		`label = missing ? "No salary was given" : "Utrecht"`,
		`line = "," + salary + ":" + Utrecht`,
		`print("a,", salary, ":", Utrecht)`,
		`case "bonus", "salary review": Utrecht()`,
		`['Ghent', 'salary review', 'Utrecht']`,
	)
}

func TestSentenceThatAddsARow(t *testing.T) {
	checkProse(t,
		"name,salary\nAda,MADEUP1\n\nAs of May 8, 1988, who in Utrecht earns more?",
		"name,salary,city\nAda,MADEUP1,Ghent\n\nI forgot Eve, MADEUP2, Utrecht.\nWho earns most, and is it in Utrecht?",
	)

	redactor := newRedactor(t, redaction.Rules{Fields: []string{"salary"}})
	for _, table := range []string{"name,salary,city\nAda,71,Ghent", "name,age,salary\nAda,3,71"} {
		for _, sentence := range []string{
			"Sorry, I forgot Eve, 88500.", "I forgot Eve, 88,500.", "I forgot Eve, 88 500.", "Add Eve, 3, 88,500.",
		} {
			if got := redactRequest(redactor, message(table+"\n\n"+sentence)); strings.ContainsAny(got, "85") {
				t.Errorf("%q below %q became %s", sentence, table, got)
			}
		}
	}
	for _, table := range []string{"name,salary\nAda,71", "name, salary\nAda, 71", "name;salary\nAda;71"} {
		separator := string(table[len("name")])
		for _, gap := range []string{"\n\n", "\r\n\r\n", "\n```\n", "\n</doc>\n", "\n\nOne more thing\n"} {
			for sentence, isRow := range map[string]bool{
				"I forgot one row: Eve; 88000.":          true,
				"I forgot Eve; who earns 88000 a year.":  true,
				"Can you add Eve; $88,000 or so?":        true,
				"Add Eve; 88000; and Bob; 88001.":        true,
				"Add Eve; €88,000; from Ghent!":          true,
				"Who earns more than 88,000?":            false,
				"Of these 88; who earns more?":           false,
				"Take the top 88; sort them; and count.": false,
			} {
				text := table + gap + strings.ReplaceAll(sentence, ";", separator)
				if got := redactRequest(redactor, message(text)); strings.Contains(got, "88") == isRow || strings.Contains(got, "71") {
					t.Errorf("%q became %s", text, got)
				}
			}
		}
	}
}

func TestFeaturesNameTheColumnsOfTheirWidth(t *testing.T) {
	checkSamples(t, newRedactor(t, redaction.Rules{Fields: []string{"salary"}}),
		`{"data":[["41","«71»"],["30","«58»"]],"features":["age","salary"]}`,
		`{"features":["age","salary"],"values":["41","«71»"]}`,
		`{"features":["age","salary"],"data":[["1","2","3"]]}`,
		`{"features":["age","salary"],"inputs":["one text","another"]}`,
		`{"cols":["name","salary"],"features":["Ada","«71»"]}`,
	)
	checkSamples(t, newRedactor(t),
		`{"features":["user","password"],"data":[["ada","«made-up»"]]}`,
		`{"features":["password","billing"],"inputs":["one text","another"]}`,
	)
}

func TestFeatureBesideItsValue(t *testing.T) {
	withRule, byDefault := newRedactor(t, redaction.Rules{Fields: []string{"salary"}}), newRedactor(t)
	for _, name := range []string{"feature", "feature_name", "featureName", "column", "name"} {
		for _, value := range []string{"value", "feature_value", "featureValue"} {
			pairs := strings.NewReplacer("N", name, "V", value).Replace(
				`[{"N":"%[1]s","V":"«made-up»","weight":0.3},{"V":"«made-up»","N":"%[1]s"},{"N":"age","V":"stays"}]`)
			checkSamples(t, withRule, fmt.Sprintf(pairs, "salary"))
			checkSamples(t, byDefault, fmt.Sprintf(pairs, "password"))
			checkProse(t,
				fmt.Sprintf("Why? [{'%[1]s': 'salary', '%[2]s': 'MADEUP'}, {'%[1]s': 'city', '%[2]s': 'Utrecht'}]", name, value),
				fmt.Sprintf("- %[2]s: MADEUP\n  %[1]s: salary\n- %[2]s: Utrecht\n  %[1]s: city", name, value),
				fmt.Sprintf(`<add %[1]s="salary" %[2]s="MADEUP"/><add %[1]s="city" %[2]s="Utrecht"/>`, name, value),
			)
		}
	}
	checkSamples(t, withRule,
		`{"feature":"f7","field":"salary","value":"«71»"}`,
		`{"name":"salary","column":"C","value":"«71»"}`,
		`{"name":"f7","feature":"salary","value":"«71»"}`,
	)
}
