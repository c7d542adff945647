/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package page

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
	markup "github.com/yuin/goldmark/renderer/html"
	"github.com/yuin/goldmark/text"
	"github.com/yuin/goldmark/util"
)

// markdown renders what people and models write. HTML in it is text like any other, and nothing in it leads or reaches
// elsewhere: an address is shown and not linked.
var markdown = goldmark.New(
	goldmark.WithParser(parser.NewParser(
		parser.WithBlockParsers(
			util.Prioritized(parser.NewSetextHeadingParser(), 100),
			util.Prioritized(parser.NewThematicBreakParser(), 200),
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
			util.Prioritized(parser.NewEmphasisParser(), 500),
		),
		parser.WithParagraphTransformers(util.Prioritized(tables{extension.NewTableParagraphTransformer()}, 200)),
		parser.WithASTTransformers(
			util.Prioritized(extension.NewTableASTTransformer(), 0),
			util.Prioritized(headings{}, 100),
		),
	)),
	goldmark.WithExtensions(extension.Strikethrough),
	goldmark.WithRendererOptions(
		markup.WithHardWraps(),
		renderer.WithNodeRenderers(util.Prioritized(extension.NewTableHTMLRenderer(), 500), util.Prioritized(addresses{}, 100)),
	),
)

// maxMarkdown bounds the Markdown of a page. Some texts take the square of their length.
const maxMarkdown = 32 << 10

// rendered returns Markdown as HTML, and nothing for a text that is longer than left.
func rendered(source string, left *int) template.HTML {
	if len(source) > *left {
		return ""
	}
	*left -= len(source)
	var b bytes.Buffer
	if err := markdown.Convert([]byte(withCode(source)), &b); err != nil {
		return ""
	}
	return template.HTML(b.String()) //nolint:gosec // The parsers above know no HTML.
}

// call is how pkg/payload writes that a model calls a tool.
var call = regexp.MustCompile(`(?m)^([\w.:-]+)\((\{.*\})\)$`)

// withCode makes JSON readable: an answer that is nothing else, and the arguments of tools.
func withCode(source string) string {
	if text := indented(source); text != source {
		return "```\n" + text + "\n```"
	}
	return call.ReplaceAllStringFunc(source, func(line string) string {
		parts := call.FindStringSubmatch(line)
		return "\n```\n" + parts[1] + "(" + indented(parts[2]) + ")\n```\n"
	})
}

// tables leaves a table as text if it has more cells than were written: each row gets all columns.
type tables struct{ parser.ParagraphTransformer }

func (t tables) Transform(node *ast.Paragraph, reader text.Reader, pc parser.Context) {
	lines, widest, all := node.Lines(), 0, 0
	for i := range lines.Len() {
		line := lines.At(i)
		cells := bytes.Count(line.Value(reader.Source()), []byte("|")) + 1
		widest, all = max(widest, cells), all+cells
	}
	if widest*lines.Len() <= 4*all {
		t.ParagraphTransformer.Transform(node, reader, pc)
	}
}

// headings puts those of a text below those of the page, and leaves out no level.
type headings struct{}

func (headings) Transform(document *ast.Document, _ text.Reader, _ parser.Context) {
	last := 2
	_ = ast.Walk(document, func(n ast.Node, entering bool) (ast.WalkStatus, error) {
		if heading, is := n.(*ast.Heading); is && entering {
			last = min(heading.Level+2, last+1, 6)
			heading.Level = last
		}
		return ast.WalkContinue, nil
	})
}

// addresses writes links and images as their text and their address.
type addresses struct{}

func (addresses) RegisterFuncs(r renderer.NodeRendererFuncRegisterer) {
	write := func(w util.BufWriter, _ []byte, n ast.Node, entering bool) (ast.WalkStatus, error) {
		if entering {
			return ast.WalkContinue, nil
		}
		var to []byte
		switch n := n.(type) {
		case *ast.Link:
			to = n.Destination
		case *ast.Image:
			to = n.Destination
		}
		_, err := fmt.Fprintf(w, " (%s)", html.EscapeString(strings.ToValidUTF8(string(to), "")))
		return ast.WalkContinue, err
	}
	r.Register(ast.KindLink, write)
	r.Register(ast.KindImage, write)
}
