/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

const (
	// A body may take memoryFactor times its size plus memoryBaseBytes for its edits.
	memoryFactor, memoryBaseBytes = 4, 4 << 20
	// Mask takes freeMaskBytes without asking, so that a full buffer costs no ordinary body under default settings.
	// Rewrite takes freeReadBytes for a body that needs no edit.
	freeMaskBytes, freeReadBytes = 1 << 20, 64 << 10
)

// pass is the state of one call of a Rewriter.
type pass struct {
	Rewriter
	source Source
	// isMasking is true in Mask.
	isMasking bool
	// sparesNames disables redaction by name in prose, for example within a tool's description.
	sparesNames bool
	// features has the labels of Source.FeatureNames.
	features *columns
	names    nameCache
	// changed lists the rules that have made an edit.
	changed []int

	// editBytes is the memory of the edits, and workBytes that of the tapes and decoded strings in use. Source.Reserve has
	// granted reservedBytes.
	editBytes, workBytes, reservedBytes int
	err                                 error
}

func (r Rewriter) newPass(source Source) *pass {
	return &pass{Rewriter: r, source: source}
}

// finish reports the rules that have changed something, and returns the result of the pass.
func (p *pass) finish(body payload.Body) (payload.Body, error) {
	for i := 0; i < len(p.changed) && p.OnChange != nil; i++ {
		p.OnChange(p.changed[i])
	}
	if p.err != nil {
		return payload.Body{}, p.err
	}
	return body, nil
}

func (p *pass) record(rules ...int) {
	for _, rule := range rules {
		if !slices.Contains(p.changed, rule) {
			p.changed = append(p.changed, rule)
		}
	}
}

// checkpoint is the state of a pass before a reading that may be discarded.
type checkpoint struct {
	changed, editBytes int
}

func (p *pass) checkpoint() checkpoint {
	return checkpoint{changed: len(p.changed), editBytes: p.editBytes}
}

func (p *pass) discard(since checkpoint) {
	p.changed, p.editBytes = p.changed[:since.changed], since.editBytes
}

func (p *pass) isConversation() bool {
	family := p.source.Decoder.Family()
	return family == payload.FamilyLLM || family == payload.FamilyAIAgent
}

func (p *pass) fail() {
	if p.err == nil {
		p.err = ErrUnsafe
	}
}

// spend takes memory for edits, and reports whether the pass may go on.
func (p *pass) spend(bytes int) bool {
	if p.editBytes += bytes; p.editBytes > memoryFactor*len(p.source.Body.Data)+memoryBaseBytes {
		p.fail()
	}
	return p.reserve()
}

// borrow takes memory until giveBack, and reports whether the pass may go on.
func (p *pass) borrow(bytes int) bool {
	p.workBytes += bytes
	return p.reserve()
}

func (p *pass) giveBack(bytes int) {
	p.workBytes -= bytes
}

func (p *pass) reserve() bool {
	needed := p.workBytes + p.editBytes
	if (p.isMasking && needed <= freeMaskBytes) || (p.editBytes == 0 && needed <= freeReadBytes) {
		return p.err == nil
	}
	if p.editBytes > 0 {
		needed += len(p.source.Body.Data) // The result is a copy of the body.
	}
	if needed > p.reservedBytes && p.source.Reserve != nil && p.err == nil {
		// Ask for more, as the lists of edits grow by doubling, and so that few calls are needed.
		p.reservedBytes = needed + p.editBytes + p.workBytes/4
		if !p.source.Reserve(p.reservedBytes) {
			p.err = ErrMemory
		}
	}
	return p.err == nil
}

// newTape returns a tape whose memory is charged to the pass until releaseTape.
func (p *pass) newTape() *jsonview.Tape {
	tape := jsonview.NewTape()
	tape.Reserve = p.borrow
	return tape
}

func (p *pass) releaseTape(tape *jsonview.Tape) {
	p.giveBack(tape.Release())
}
