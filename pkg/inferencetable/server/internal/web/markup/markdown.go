/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package markup

import (
	"bytes"
	"fmt"
	"html/template"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/parser"
	"github.com/yuin/goldmark/renderer"
	htmlrenderer "github.com/yuin/goldmark/renderer/html"
	"github.com/yuin/goldmark/text"
	"github.com/yuin/goldmark/util"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// markdown renders untrusted text. Syntax that occurs by accident or can hide text is disabled, and stays as written:
// HTML, links, images, block quotes ("> 5 mg"), underlined headings, underscores, escapes and entities.
var markdown = goldmark.New(
	goldmark.WithParser(parser.NewParser(
		parser.WithBlockParsers(
			util.Prioritized(redactedBreakParser{parser.NewThematicBreakParser()}, 200),
			util.Prioritized(parser.NewListParser(), 300),
			util.Prioritized(parser.NewListItemParser(), 400),
			util.Prioritized(parser.NewCodeBlockParser(), 500),
			util.Prioritized(parser.NewATXHeadingParser(), 600),
			util.Prioritized(parser.NewFencedCodeBlockParser(), 700),
			util.Prioritized(parser.NewParagraphParser(), 1000),
		),
		parser.WithInlineParsers(
			util.Prioritized(parser.NewCodeSpanParser(), 100),
			util.Prioritized(wordDelimiterParser{parser.NewEmphasisParser()}, 500),
			util.Prioritized(wordDelimiterParser{extension.NewStrikethroughParser()}, 500),
		),
		parser.WithParagraphTransformers(
			util.Prioritized(denseTableTransformer{extension.NewTableParagraphTransformer()}, 200),
		),
		parser.WithASTTransformers(util.Prioritized(headingTransformer{}, 100)),
	)),
	goldmark.WithRendererOptions(
		htmlrenderer.WithHardWraps(),
		htmlrenderer.WithWriter(literalWriter{htmlrenderer.DefaultWriter}),
		renderer.WithNodeRenderers(
			util.Prioritized(extension.NewTableHTMLRenderer(), 500),
			util.Prioritized(extension.NewStrikethroughHTMLRenderer(), 500),
		),
	),
)

// MarkdownBudget bounds the time that one page spends on Markdown, which can be quadratic in the length of a text. It
// is enough for one text of 32 KiB, or for 256 KiB of short texts. The zero value is a full budget.
type MarkdownBudget struct {
	spent int64
}

// Render converts an assistant's Markdown, or JSON of any role, to HTML. It returns "" for any other text, if the
// budget is exhausted, or if rendering would hide some of the content.
func (b *MarkdownBudget) Render(role, source string) template.HTML {
	const (
		maxSourceBytes = 32 << 10
		minCostPerByte = 4 << 10
	)
	length := int64(len(source))
	cost := length * max(length, minCostPerByte)
	if b.spent+cost > maxSourceBytes*maxSourceBytes {
		return ""
	}
	if role != llm.RoleAssistant && IndentJSON(source) == source {
		return ""
	}
	b.spent += cost

	fenced := []byte(fenceJSON(source))
	document := markdown.Parser().Parse(text.NewReader(fenced))
	var rendered bytes.Buffer
	if !hidesOnlyMarkup(document, fenced) || markdown.Renderer().Render(&rendered, fenced, document) != nil {
		return ""
	}
	return template.HTML(rendered.String()) //nolint:gosec // No HTML passes through: see markdown.
}

// markupLine matches a line that contains only Markdown syntax, once its visible text has been replaced by NUL bytes.
var markupLine = regexp.MustCompile(`^\s*(?:` + strings.Join([]string{
	`\s*`,
	`(?:[-*]\s+|\x00+\s+)?(?:#+\s+)?[*~\x60]*[\x00|][\x00\s*~|\x60]*`, // a bullet, a heading, and text or cells
	`(?:[-*]\s+|\x00+\s+)*[~\x60]{3,} ?[\w+#.-]*\s*`,                  // a fence, with the language
	`[-:|\s]*-[-:|\s]+|(?:\*{3,}|\* \* \*)\s*`,                        // a rule, or the line below a table's head
}, "|") + `)$`)

// hidesOnlyMarkup reports whether rendering document would show all of source except for Markdown syntax. Rendering can
// lose content, such as a table row's surplus cells, out-of-sequence list numbers, or the + and - signs of a diff.
func hidesOnlyMarkup(document ast.Node, source []byte) bool {
	hidden := bytes.Clone(source)
	_ = ast.Walk(document, func(node ast.Node, isEntering bool) (ast.WalkStatus, error) {
		if !isEntering {
			return ast.WalkContinue, nil
		}
		for _, shown := range shownSegments(node, source) {
			// Replace the visible text by NUL bytes, but keep a trailing line break.
			clear(bytes.TrimSuffix(hidden[shown.Start:shown.Stop], []byte("\n")))
		}
		return ast.WalkContinue, nil
	})
	for line := range bytes.SplitSeq(hidden, []byte("\n")) {
		if !markupLine.Match(line) {
			return false
		}
	}
	return true
}

// shownSegments returns the ranges of source that are visible when node is rendered, not counting its child nodes.
func shownSegments(node ast.Node, source []byte) []text.Segment {
	switch node := node.(type) {
	case *ast.Text:
		return []text.Segment{node.Segment}
	case *ast.CodeBlock, *ast.FencedCodeBlock:
		return node.Lines().Sliced(0, node.Lines().Len())
	case *ast.List:
		var numbers []text.Segment
		for item := node.FirstChild(); item != nil; item = item.NextSibling() {
			number := fmt.Appendf(nil, "%d%c", node.Start+len(numbers), node.Marker)
			if item.Pos() < 0 || item.Pos() > len(source) || !bytes.HasPrefix(source[item.Pos():], number) {
				break
			}
			numbers = append(numbers, text.NewSegment(item.Pos(), item.Pos()+len(number)))
		}
		return numbers
	}
	return nil
}

// literalWriter keeps backslashes and entities, which paths, LaTeX and code are full of.
type literalWriter struct {
	htmlrenderer.Writer
}

func (w literalWriter) Write(writer util.BufWriter, source []byte) {
	w.RawWrite(writer, source)
}

// toolCallLine matches a tool call as pkg/payload formats it.
var toolCallLine = regexp.MustCompile(`(?m)^([\w.:-]+)\((\{.*\})\)$`)

// fenceJSON turns tool calls, and a text that is entirely JSON, into indented code blocks.
func fenceJSON(source string) string {
	if indented := IndentJSON(source); indented != source {
		return "```\n" + indented + "\n```"
	}
	return toolCallLine.ReplaceAllStringFunc(source, func(line string) string {
		match := toolCallLine.FindStringSubmatch(line)
		return "\n```\n" + match[1] + "(" + IndentJSON(match[2]) + ")\n```\n"
	})
}

// redactedBreakParser leaves a line with only a redacted value as text, which would otherwise be a horizontal rule.
type redactedBreakParser struct {
	parser.BlockParser
}

func (p redactedBreakParser) Open(
	parent ast.Node, reader text.Reader, context parser.Context,
) (ast.Node, parser.State) {
	if line, _ := reader.PeekLine(); string(bytes.TrimSpace(line)) == table.RedactedValue {
		return nil, parser.NoChildren
	}
	return p.BlockParser.Open(parent, reader, context)
}

// wordDelimiterParser takes asterisks and ~~ for markup only around whole words. So 2*3*4, 5~9, __init__, COUNT(*) and
// *.go stay text, and so do redacted values.
type wordDelimiterParser struct {
	parser.InlineParser
}

func (p wordDelimiterParser) Parse(parent ast.Node, reader text.Reader, context parser.Context) ast.Node {
	before := reader.PrecendingCharacter()
	line, _ := reader.PeekLine()
	node := p.InlineParser.Parse(parent, reader, context)
	delimiter, isDelimiter := node.(*parser.Delimiter)
	if !isDelimiter {
		return node
	}
	after := ' '
	if delimiter.Length < len(line) {
		after, _ = utf8.DecodeRune(line[delimiter.Length:])
	}

	isOutside := func(r rune, punctuation string) bool {
		// These scripts have no spaces around a word.
		isUnspaced := unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul, unicode.Thai)
		isForeignPunctuation := r > unicode.MaxASCII && unicode.IsPunct(r)
		needsNoSpace := isUnspaced && delimiter.Length > 1
		return unicode.IsSpace(r) || strings.ContainsRune(punctuation, r) || isForeignPunctuation || needsNoSpace
	}
	isInside := func(r rune, punctuation string) bool {
		return isAlphanumeric(r) || r > unicode.MaxASCII || strings.ContainsRune(punctuation, r)
	}
	isStrikethrough := delimiter.Char == '~' && delimiter.Length == 2
	isMarkup := delimiter.Char == '*' || isStrikethrough
	isQuoted := before == after && !isAlphanumeric(before)
	isRedacted := string(line[:delimiter.Length]) == table.RedactedValue && !isAlphanumeric(after)

	delimiter.CanOpen = delimiter.CanOpen && isMarkup && !isQuoted && !isRedacted &&
		isOutside(before, `(["'`) && isInside(after, "([\"'`$<#@+-")
	delimiter.CanClose = delimiter.CanClose && isMarkup && !isQuoted &&
		isOutside(after, `)]"'.,:;!?`) && isInside(before, ")]\"'`$>#%+.,:;!?")
	return delimiter
}

func isAlphanumeric(r rune) bool {
	return unicode.IsLetter(r) || unicode.IsDigit(r)
}

// denseTableTransformer leaves a table as text if most of its cells would be padding for short rows.
type denseTableTransformer struct {
	parser.ParagraphTransformer
}

func (t denseTableTransformer) Transform(node *ast.Paragraph, reader text.Reader, context parser.Context) {
	const maxGrowth = 4

	var columns, writtenCells int
	lines := node.Lines()
	for i := range lines.Len() {
		line := lines.At(i)
		cells := bytes.Count(line.Value(reader.Source()), []byte("|")) + 1
		columns = max(columns, cells)
		writtenCells += cells
	}
	if columns*lines.Len() <= maxGrowth*writtenCells {
		t.ParagraphTransformer.Transform(node, reader, context)
	}
}

// headingTransformer nests the headings of a text below the page's own headings, without skipping a level.
type headingTransformer struct{}

func (headingTransformer) Transform(document *ast.Document, _ text.Reader, _ parser.Context) {
	const pageLevels, maxLevel = 2, 6

	previous := pageLevels
	_ = ast.Walk(document, func(node ast.Node, isEntering bool) (ast.WalkStatus, error) {
		if heading, isHeading := node.(*ast.Heading); isHeading && isEntering {
			heading.Level = min(heading.Level+pageLevels, previous+1, maxLevel)
			previous = heading.Level
		}
		return ast.WalkContinue, nil
	})
}

// boldText matches **bold** text that starts a word. It does not match 2**3**4, a/**/b/** or a redaction's asterisks.
var boldText = regexp.MustCompile(`(^|[\s(])\*\*([^\s*/](?:[^*]*[^\s*])?)\*\*`)

// WithoutBold removes Markdown's ** from an excerpt, which cannot be parsed because it is cut and has lost its lines.
// It removes only asterisks, so escaped HTML stays safe.
func WithoutBold[T ~string](excerpt T) T {
	return T(boldText.ReplaceAllString(string(excerpt), "$1$2"))
}
