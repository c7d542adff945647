/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"html"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// fragileTexts look like Markdown by accident.
var fragileTexts = []string{
	"5~9 mg", "~10 or ~20", "a~~b", "2*3*4", "2 * 3 * 4", "2**3**4", "a*b", "(a+b)*(c+d)*2", "长*宽*高", "x^*", "A*B",
	"__init__", "_private_", "snake_case_name", "*.go", "**/*.py", "src/**/*", "COUNT(*)", "SELECT *, id", `"*"`,
	"/*note*/", "pin=***", `"***"`, "***@example.com", `C:\temp\*`, `\\server\share`, `\(x_1\)`, `\[a\]`, `\{1\}`, `50\%`,
	"List<String>", "<b>", "<!-- c -->", "<https://example.com>", "&amp;", "&#42;", "&copy;", "a[i](x)",
	`[a](b "title")`, "![alt](a.png)", "[1]: https://example.com", "[x]", "> 5 mg", ">>> 1", "=", "C#",
}

var htmlTag = regexp.MustCompile(`<[^>]*>`)

// All answers share one server, because parsing its templates takes longer than showing an answer.
var (
	answerStore  = newStore()
	answerServer = web.New(web.Options{Store: answerStore, Replays: answerStore.replays, Now: fixedClock})
)

// showAnswer returns the text that the page shows of an answer, and whether it is formatted.
func showAnswer(t *testing.T, answer string) (shown string, isMarkdown bool) {
	t.Helper()
	answerStore.rows = []*table.Exchange{newTurn(1, "c", "Why?", answer)}
	p := client{t: t, handler: answerServer}.get("/conversation/c")
	_, output, _ := strings.Cut(p.body, `<div class="output">`)
	output, _, _ = strings.Cut(output, "</div>")
	return html.UnescapeString(htmlTag.ReplaceAllString(output, "")), strings.HasPrefix(output, `<div class="markdown">`)
}

func TestMarkdownKeepsWhatIsNoMarkup(t *testing.T) {
	// Each % stands for a fragile text.
	blocks := []string{
		"%", "% %", "%, or %.", "Say\n%\n%", "# Head % %", "- %\n- %\n  * % %", "9. %\n10) %", "1. a\n   - %\n2. %",
		"**Bold % % too** and *so % on*", "~~not % now~~ `%`", "```go\n%\n```", "    %", "---",
		"| a | b |\n|:-|--:|\n| % | % |",
	}
	random := rand.New(rand.NewPCG(1, 2))
	var answer strings.Builder
	var want []string
	for range 8 {
		answer.Reset()
		want = want[:0]
		for range 100 {
			for _, char := range blocks[random.IntN(len(blocks))] + "\n\nText\n\n" {
				text := string(char)
				if char == '%' {
					text = fragileTexts[random.IntN(len(fragileTexts))]
					want = append(want, text)
				}
				answer.WriteString(text)
			}
		}

		rest, isMarkdown := showAnswer(t, answer.String())
		if !isMarkdown {
			t.Fatalf("got plain text, want Markdown:\n%s", rest)
		}
		for _, text := range want {
			before, after, isShown := strings.Cut(rest, text)
			if !isShown {
				t.Fatalf("%q is missing in:\n%.300s", text, before)
			}
			rest = after
		}
	}
}

func TestMarkdownThatWouldHideTextStaysPlain(t *testing.T) {
	for _, answer := range []string{
		"|a|b|\n|-|-|\n|1|2|3|", "1. a\n3. b", "1. a\n1. b", "007. Bond", "- old\n+ new", "-", "*", "#", "Fill in:\n\n___",
		"## Use C #", "```go title=a.go\nx\n```", "ls \\\n  -l", "* * * * *", "* * * * * backup", "- - 5",
	} {
		if shown, _ := showAnswer(t, answer); shown != answer {
			t.Errorf("got %q, want %q", shown, answer)
		}
	}
}

func TestMarkdownFormatsWords(t *testing.T) {
	for answer, want := range map[string]string{
		"**Note:** *so*, ***very*** ~~not~~.": "Note: so, very not.",
		"(**C++**) **`a`** *\"b\"* **$5**":    `(C++) a "b" $5`,
		"这是**重点**内容，*好*。":                     "这是重点内容，好。",
	} {
		shown, _ := showAnswer(t, answer)
		assertEqual(t, answer, strings.TrimSpace(shown), want)
	}
}

// FuzzMarkdown checks that no input makes a character vanish that markup is not made of. Digits and the language of a
// fence count as markup.
func FuzzMarkdown(f *testing.F) {
	for _, text := range fragileTexts {
		f.Add("|a|\n|-|\n|" + text + "|b|")
		f.Add("1. " + text + "\n\t- " + text)
	}
	markup := regexp.MustCompile("[~`]{3,} ?[\\w+#.-]*|[-*~`|:#.)\\d\\s]")
	f.Fuzz(func(t *testing.T, answer string) {
		logged := newChat(1, "Why?", answer).Output
		if strings.ContainsRune(logged, 0) || len(logged) > 1000 {
			return
		}
		shown, _ := showAnswer(t, answer)
		for _, char := range markup.ReplaceAllString(logged, "") {
			var isShown bool
			if _, shown, isShown = strings.Cut(shown, string(char)); !isShown {
				t.Fatalf("%q of %q is not shown", char, logged)
			}
		}
	})
}

func TestOnlyAnswersAreMarkdown(t *testing.T) {
	request := `{"messages":[{"role":"system","content":"*system*"},{"role":"user","content":"*user*"},` +
		`{"role":"assistant","content":"*earlier*"},{"role":"developer","content":"*developer*"},` +
		`{"role":"tool","content":"*tool*"},{"role":"user","content":"*question*"}]}`
	chat := newExchange(1, chatPath, request, chatResponse("*answer*"))
	tool := newExchange(2, "/mcp", `{"jsonrpc":"2.0","id":1,"method":"resources/read","params":{"uri":"a"}}`,
		`{"jsonrpc":"2.0","id":1,"result":{"contents":[{"text":"Use *file*"}]}}`)
	chat.ConversationID, tool.ConversationID = "c", "c"
	c := newClient(t, newStore(chat, tool))

	assertEqual(t, "conversation", c.get("/conversation/c").findAll(`<em>(\w+)`), []string{"earlier", "answer"})
	assertEqual(t, "chat", c.get(pathOf(chat)).findAll(`<em>(\w+)`), []string{"earlier", "answer"})
	c.get(pathOf(tool)).assertContains("Use *file*")
}
