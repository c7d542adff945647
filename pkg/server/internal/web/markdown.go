/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"bytes"
	"fmt"
	"html"
	"html/template"
	"regexp"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/parser"
	"github.com/yuin/goldmark/renderer"
	htmlrenderer "github.com/yuin/goldmark/renderer/html"
	"github.com/yuin/goldmark/text"
	"github.com/yuin/goldmark/util"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// markdown renders untrusted text. It has no parsers for HTML and autolinks, so these stay text, and it renders links
// and images as text too.
var markdown = goldmark.New(
	goldmark.WithParser(parser.NewParser(
		parser.WithBlockParsers(
			util.Prioritized(parser.NewSetextHeadingParser(), 100),
			util.Prioritized(redactedBreakParser{parser.NewThematicBreakParser()}, 200),
			util.Prioritized(parser.NewListParser(), 300),
			util.Prioritized(parser.NewListItemParser(), 400),
			util.Prioritized(parser.NewCodeBlockParser(), 500),
			util.Prioritized(parser.NewATXHeadingParser(), 600),
			util.Prioritized(parser.NewFencedCodeBlockParser(), 700),
			util.Prioritized(parser.NewBlockquoteParser(), 800),
			util.Prioritized(parser.NewParagraphParser(), 1000),
		),
		parser.WithInlineParsers(
			util.Prioritized(parser.NewCodeSpanParser(), 100),
			util.Prioritized(parser.NewLinkParser(), 200),
			util.Prioritized(redactedEmphasisParser{parser.NewEmphasisParser()}, 500),
		),
		parser.WithParagraphTransformers(
			util.Prioritized(denseTableTransformer{extension.NewTableParagraphTransformer()}, 200),
		),
		parser.WithASTTransformers(
			util.Prioritized(extension.NewTableASTTransformer(), 0),
			util.Prioritized(headingTransformer{}, 100),
		),
	)),
	goldmark.WithExtensions(extension.Strikethrough),
	goldmark.WithRendererOptions(
		htmlrenderer.WithHardWraps(),
		renderer.WithNodeRenderers(
			util.Prioritized(extension.NewTableHTMLRenderer(), 500),
			util.Prioritized(plainLinkRenderer{}, 100),
		),
	),
)

// markdownBudget bounds the time that one page spends on Markdown, which can be quadratic in the length of a text. It
// is enough for one text of 32 KiB, or for 256 KiB of short texts. The zero value is a full budget.
type markdownBudget struct {
	spent int64
}

// render returns Markdown as HTML, or "" if the budget does not cover it.
func (b *markdownBudget) render(source string) template.HTML {
	const (
		maxSourceBytes = 32 << 10
		minCostPerByte = 4 << 10
	)
	length := int64(len(source))
	cost := length * max(length, minCostPerByte)
	if b.spent+cost > maxSourceBytes*maxSourceBytes {
		return ""
	}
	b.spent += cost

	var rendered bytes.Buffer
	if err := markdown.Convert([]byte(fenceJSON(source)), &rendered); err != nil {
		return ""
	}
	return template.HTML(rendered.String()) //nolint:gosec // No HTML passes through: see markdown.
}

// toolCallLine matches a tool call as pkg/payload formats it.
var toolCallLine = regexp.MustCompile(`(?m)^([\w.:-]+)\((\{.*\})\)$`)

// fenceJSON turns tool calls, and a text that is entirely JSON, into indented code blocks.
func fenceJSON(source string) string {
	if indented := indentJSON(source); indented != source {
		return "```\n" + indented + "\n```"
	}
	return toolCallLine.ReplaceAllStringFunc(source, func(line string) string {
		match := toolCallLine.FindStringSubmatch(line)
		return "\n```\n" + match[1] + "(" + indentJSON(match[2]) + ")\n```\n"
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

// redactedEmphasisParser opens no emphasis at a redacted value, or the two in a=***, b=*** would vanish.
type redactedEmphasisParser struct {
	parser.InlineParser
}

// leadingRedactedValue matches three asterisks that do not begin a word.
var leadingRedactedValue = regexp.MustCompile(`^` + regexp.QuoteMeta(table.RedactedValue) + `([^*\pL\pN]|$)`)

func (p redactedEmphasisParser) Parse(parent ast.Node, reader text.Reader, context parser.Context) ast.Node {
	line, _ := reader.PeekLine()
	node := p.InlineParser.Parse(parent, reader, context)
	if delimiter, isDelimiter := node.(*parser.Delimiter); isDelimiter && leadingRedactedValue.Match(line) {
		delimiter.CanOpen = false
	}
	return node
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

// plainLinkRenderer renders a link or an image as its text, followed by its URL in parentheses.
type plainLinkRenderer struct{}

func (plainLinkRenderer) RegisterFuncs(registerer renderer.NodeRendererFuncRegisterer) {
	registerer.Register(ast.KindLink, renderPlainLink)
	registerer.Register(ast.KindImage, renderPlainLink)
}

func renderPlainLink(w util.BufWriter, _ []byte, node ast.Node, isEntering bool) (ast.WalkStatus, error) {
	if isEntering {
		return ast.WalkContinue, nil
	}
	var destination []byte
	switch node := node.(type) {
	case *ast.Link:
		destination = node.Destination
	case *ast.Image:
		destination = node.Destination
	}
	_, err := fmt.Fprintf(w, " (%s)", html.EscapeString(strings.ToValidUTF8(string(destination), "")))
	return ast.WalkContinue, err
}

// boldText matches strong emphasis at the start of a word, and so neither 2**3**4, a/**/b/** nor a redacted text.
var boldText = regexp.MustCompile(`(^|[\s(])\*\*([^\s*/](?:[^*]*[^\s*])?)\*\*`)

// withoutBold removes Markdown's ** from an excerpt, which cannot be parsed because it is cut and has lost its lines.
// It removes only asterisks, so escaped HTML stays safe.
func withoutBold[T ~string](excerpt T) T {
	return T(boldText.ReplaceAllString(string(excerpt), "$1$2"))
}
