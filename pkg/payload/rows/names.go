/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"slices"
	"strconv"
	"strings"
)

// columnNames are the names of the columns of an exchange.
type columnNames struct {
	features, outputs []string
	problem           Problem
}

// columnNamer remembers its last result, because most exchanges have the columns of the one before.
type columnNamer struct {
	features, outputs       []column
	givenNames              string
	takesNames, ignoresName bool
	names                   columnNames
}

func (n *columnNamer) name(features, outputs *frameBuilder, givenNames string) columnNames {
	var outputColumns []column
	if !outputs.hasFailed() {
		outputColumns = outputs.columns
	}
	takesNames := features.takesNames()
	// Clients name the only input of a model as they like, so that name would not be stable.
	ignoresName := features.hasTensorNames && features.tensors == 1 && len(features.columns) > 1
	hasSameColumns := slices.Equal(n.features, features.columns) && slices.Equal(n.outputs, outputColumns)
	if hasSameColumns && n.givenNames == givenNames && n.takesNames == takesNames && n.ignoresName == ignoresName {
		return n.names
	}

	n.features = append(n.features[:0], features.columns...)
	n.outputs = append(n.outputs[:0], outputColumns...)
	n.givenNames = strings.Clone(givenNames)
	n.takesNames, n.ignoresName = takesNames, ignoresName

	names := columnNames{features: spellNames(n.features, "feature", ignoresName)}
	if takesNames && givenNames != "" {
		var given []string
		if given, names.problem = parseNames(n.givenNames, len(n.features)); names.problem == ProblemNone {
			names.features = given
		}
	}
	taken := make(map[string]bool, len(n.features)+len(n.outputs))
	makeUnique(names.features, taken)

	names.outputs = spellNames(n.outputs, "prediction", false)
	if len(n.outputs) == 1 && n.outputs[0].name == "" {
		names.outputs[0] = "prediction"
	}
	for i, name := range names.outputs {
		if taken[name] {
			names.outputs[i] = "output_" + name
		}
	}
	makeUnique(names.outputs, taken)
	n.names = names
	return names
}

func spellNames(columns []column, defaultName string, ignoresName bool) []string {
	names := make([]string, len(columns))
	for i, c := range columns {
		switch {
		case c.name == "", ignoresName:
			names[i] = defaultName + "_" + strconv.Itoa(i)
		case c.index == wholeField:
			names[i] = c.name
		default:
			names[i] = c.name + "_" + strconv.Itoa(c.index)
		}
	}
	return names
}

// makeUnique numbers the names that are taken or repeated, and adds all to taken. No other name changes.
func makeUnique(names []string, taken map[string]bool) {
	var repeats []int
	for i, name := range names {
		if taken[name] {
			repeats = append(repeats, i)
		}
		taken[name] = true
	}
	lastNumbers := make(map[string]int)
	for _, i := range repeats {
		name := names[i]
		for taken[names[i]] {
			lastNumbers[name] = max(lastNumbers[name], 1) + 1
			names[i] = name + "_" + strconv.Itoa(lastNumbers[name])
		}
		taken[names[i]] = true
	}
}

func countNames(list string) int {
	if list == "" {
		return 0
	}
	return strings.Count(list, ",") + 1
}

// parseNames splits a list that must have count distinct names.
func parseNames(list string, count int) ([]string, Problem) {
	if countNames(list) != count {
		return nil, ProblemNameCount
	}
	names := strings.Split(strings.ToValidUTF8(list, "\uFFFD"), ",")
	seen := make(map[string]bool, count)
	for i, name := range names {
		name = strings.TrimSpace(name)
		if name == "" || len(name) > maxNameBytes || seen[name] {
			return nil, ProblemNameInvalid
		}
		names[i], seen[name] = name, true
	}
	return names, ProblemNone
}
