/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/media"
)

// parser parses one body at a time.
type parser struct {
	// problem is the first problem that affects the whole body. If set, it is returned instead of any layouts.
	problem  Problem
	maxCells int
	role     bodyRole
	// envelope is set if the body is a response that can have lists besides its outputs.
	envelope envelope

	// The fields below are buffers that are reused from one body to the next.
	cells      []Cell
	arrays     []array
	records    recordBuilder
	categories interner
}

// bodyRole says whether a body is the request or the response.
type bodyRole int

const (
	roleRequest bodyRole = iota
	roleResponse
)

// parse returns the possible table layouts of a body, which are valid until the next call. It detects the format from
// the content, because custom servers use any path. For a response, batchRows is the number of rows in its request, or
// 0 if the request may be a single row.
func (p *parser) parse(decoder payload.Decoder, body payload.Body, role bodyRole, batchRows int) layouts {
	p.reset(role)

	var result layouts
	kind, text := body.Kind(), jsonview.View(body.Data)
	firstLine, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	switch {
	case decoder.Family() == payload.FamilyLLM && !contents.Predicts(decoder), decoder.Family() == payload.FamilyAIAgent:
		p.fail(ProblemLLM)
	case len(body.Data) == 0:
		p.fail(ProblemNoBody)
	case decoder.IsGRPCStreamInfer() && role == roleResponse:
		result = p.parseStreamResponses(body.Data)
	case decoder.IsGRPCInfer():
		result = p.parseProtobuf(body.Data, role)
	case kind == bodyparse.CSV:
		result = p.parseCSV(text)
	case kind == bodyparse.JSON, role == roleResponse && jsonview.IsValid(firstLine):
		result = p.parseJSON(decoder, body, role, batchRows)
	case kind == bodyparse.Multipart, kind == bodyparse.Binary, !bodyparse.IsText(body.Data):
		p.fail(ProblemBinary)
	default:
		p.fail(ProblemFormat)
	}
	if p.hasFailed() {
		return noLayout(p.problem)
	}
	return result
}

func (p *parser) reset(role bodyRole) {
	p.problem = ProblemNone
	p.role = role
	p.envelope = envelope{outputs: p.envelope.outputs[:0]}
	p.cells = p.cells[:0]
	p.arrays = p.arrays[:0]
	p.records.reset(p.maxCells)
}

// markOutput notes that a field of a response holds outputs, and that the other fields do not unless they are marked.
func (p *parser) markOutput(response gjson.Result, name string) {
	p.envelope = envelope{object: response, outputs: append(p.envelope.outputs, name)}
}

func (p *parser) fail(problem Problem) {
	if p.problem == ProblemNone {
		p.problem = problem
	}
}

func (p *parser) hasFailed() bool {
	return p.problem != ProblemNone
}

// addCell appends to p.cells, and reports whether parsing may go on.
func (p *parser) addCell(cell Cell) bool {
	if len(p.cells) == p.maxCells {
		p.fail(ProblemTooLarge)
		return false
	}
	p.cells = append(p.cells, cell)
	return !p.hasFailed()
}

// endList returns the cells of the list just parsed, p.cells[start:]. If the list is invalid, wholly unreadable or too
// large, it discards them and returns one placeholder cell (cellOdd) that names the problem.
func (p *parser) endList(start int, problem Problem) []Cell {
	cells := p.cells[start:]
	isReadable := func(cell Cell) bool { return cell.Kind != cellOdd }
	switch {
	case p.problem == ProblemTooLarge:
		problem, p.problem = ProblemTooLarge, ProblemNone
	case problem != ProblemNone:
	case len(cells) == 0, slices.ContainsFunc(cells, isReadable):
		return cells
	default:
		problem = Problem(cells[0].Category)
	}
	p.cells = p.cells[:start]
	return []Cell{oddCell(problem)}
}

func (p *parser) addArray(a array) {
	switch {
	case len(p.arrays) == MaxColumns, len(a.name) > maxNameBytes:
		p.fail(ProblemTooLarge)
	case len(a.cells) == 0:
		p.arrays = append(p.arrays, oddArray(a.name, ProblemEmpty))
	case a.problem() != ProblemNone: // Its shape no longer applies.
		p.arrays = append(p.arrays, oddArray(a.name, a.problem()))
	default:
		p.arrays = append(p.arrays, a)
	}
}

func (p *parser) arraySet(hasTensorNames bool) arraySet {
	return arraySet{arrays: p.arrays, hasTensorNames: hasTensorNames, maxCells: p.maxCells}
}

// textCell returns a category cell for a string. Base64 images and omitted media are marked as unreadable instead.
func (p *parser) textCell(value string) Cell {
	if isImage(value) || media.HasNote(value) {
		return oddCell(ProblemBinary)
	}
	return Cell{Kind: CellCategory, Category: p.categories.intern(value)}
}
