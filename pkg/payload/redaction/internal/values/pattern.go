/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package values

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/payload/redaction/internal/sieve"
)

var patternName = regexp.MustCompile(`^\w+$`)

// pattern is a regular expression, with what spares it most of a text. Go's regexp skips ahead only to a literal prefix.
type pattern struct {
	// rule is the pattern as NAME=REGEXP.
	rule, placeholder string
	regexp            *regexp.Regexp
	// literal is in every match.
	literal string
	// starts finds where a match may begin. It is nil if a match may be empty.
	starts *sieve.Sieve
	// alphabet marks the bytes that can be in a match.
	alphabet [256]bool
}

func parsePattern(rule string) (*pattern, error) {
	name, expr, ok := strings.Cut(rule, "=")
	if !ok || !patternName.MatchString(name) {
		return nil, errors.New("write NAME=REGEXP with a NAME of letters, digits and underscores, " +
			"such as EMPLOYEE_ID=E[0-9]{6}")
	}
	re, err := regexp.Compile(expr)
	if err != nil {
		return nil, fmt.Errorf("%w: use RE2 syntax, see https://golang.org/s/re2syntax", err)
	}
	if re.MatchString("") {
		return nil, errors.New("it matches the empty string: require a character, for example with + instead of *")
	}

	tree, _ := syntax.Parse(expr, syntax.Perl) // It has compiled.
	program, _ := syntax.Compile(tree.Simplify())
	p := &pattern{rule: rule, placeholder: "<" + name + ">", regexp: re, literal: requiredLiteral(tree)}
	if shape := firstBytes(program); len(shape) > 0 {
		p.starts = sieve.New()
		p.starts.Add(0, shape)
		for i := range program.Inst {
			addBytes(&p.alphabet, &program.Inst[i])
		}
	}
	return p, nil
}

// firstBytes returns the shape with which every match of a program begins.
func firstBytes(program *syntax.Prog) (shape sieve.Shape) {
	// reached[n] has the instructions that can be next after n bytes, and lanes[n] the bytes that they can read.
	var reached [sieve.Width + utf8.UTFMax][]uint32
	var lanes [sieve.Width + utf8.UTFMax][256]bool
	reached[0] = []uint32{uint32(program.Start)}
	for n := range sieve.Width {
		isSeen := make([]bool, len(program.Inst))
		for k := 0; k < len(reached[n]); k++ {
			pc := reached[n][k]
			if isSeen[pc] {
				continue
			}
			isSeen[pc] = true
			switch inst := &program.Inst[pc]; inst.Op {
			case syntax.InstMatch:
				return shape
			case syntax.InstAlt, syntax.InstAltMatch:
				reached[n] = append(reached[n], inst.Out, inst.Arg)
			case syntax.InstCapture, syntax.InstEmptyWidth, syntax.InstNop:
				reached[n] = append(reached[n], inst.Out)
			default:
				for size := range addBytes(&lanes[n], inst) {
					if size > 0 {
						addNonASCII(&lanes[n+size])
					}
					reached[n+size+1] = append(reached[n+size+1], inst.Out)
				}
			}
		}
		shape = append(shape, func(b byte) bool { return lanes[n][b] })
	}
	return shape
}

// addBytes marks the bytes that an instruction can read, and returns how many it can read at once.
func addBytes(set *[256]bool, inst *syntax.Inst) (maxSize int) {
	if len(inst.Rune) == 0 {
		return 0
	}
	for b := range rune(utf8.RuneSelf) {
		set[b] = set[b] || inst.MatchRune(b)
	}
	// Of the ASCII letters, only k and s have other cases: the Kelvin sign and the long s.
	foldsBeyondASCII := syntax.Flags(inst.Arg)&syntax.FoldCase != 0 && strings.ContainsRune("KkSs", inst.Rune[0])
	if !foldsBeyondASCII && slices.Max(inst.Rune) < utf8.RuneSelf {
		return 1
	}
	addNonASCII(set)
	return utf8.UTFMax
}

func addNonASCII(set *[256]bool) {
	for b := utf8.RuneSelf; b < len(set); b++ {
		set[b] = true
	}
}

func requiredLiteral(tree *syntax.Regexp) (longest string) {
	switch tree.Op {
	case syntax.OpLiteral:
		if text := string(tree.Rune); tree.Flags&syntax.FoldCase == 0 && !strings.ContainsRune(text, utf8.RuneError) {
			return text
		}
	case syntax.OpConcat, syntax.OpCapture, syntax.OpPlus:
		for _, sub := range tree.Sub {
			if literal := requiredLiteral(sub); len(literal) > len(longest) {
				longest = literal
			}
		}
	}
	return longest
}

// nextWindow returns the next range, not before from, that may contain matches. It has a byte of context at each side,
// for \b, ^ and $. The range is empty if there is none.
func (p *pattern) nextWindow(text string, from int) (start, end int) {
	if p.starts == nil {
		return from, len(text)
	}
	start, groups := p.starts.Next(text, from)
	if groups == 0 {
		return 0, 0
	}
	inMatch := func(b byte) bool { return p.alphabet[b] }
	return max(skipBack(text, start, inMatch)-1, 0), min(skip(text, start, inMatch)+1, len(text))
}

// findPattern adds the matches of a pattern.
func (s *search) findPattern(p *pattern) {
	if !strings.Contains(s.text, p.literal) {
		return
	}
	for start, end := p.nextWindow(s.text, 0); start < end; start, end = p.nextWindow(s.text, end) {
		window := s.text[start:end]
		if !strings.Contains(window, p.literal) {
			continue
		}
		spans := p.regexp.FindAllStringIndex(window, maxMatches)
		for _, span := range spans {
			if span[0] < span[1] {
				s.add(Match{Start: start + span[0], End: start + span[1], Placeholder: p.placeholder, Rule: p.rule})
			}
		}
		if len(spans) == maxMatches || len(s.found) >= maxMatches {
			s.found = []Match{{End: len(s.text), Placeholder: p.placeholder, Rule: p.rule}}
			return
		}
	}
}
