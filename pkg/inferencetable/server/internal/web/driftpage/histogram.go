/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package driftpage

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
)

// The geometry of a histogram, in the units of the viewBox in features.html.
const (
	plotLeft   = 38.0
	plotRight  = 316.0
	plotTop    = 6.0
	plotBottom = 54.0
	// missingWidth is the space for the bar of missing values. It is always reserved, so that all histograms align.
	missingWidth = 50.0
	valuesRight  = plotRight - missingWidth
	maxBarWidth  = 36.0
	// minBinHeight keeps a rare value visible.
	minBinHeight = 1.5
	// characterWidth is a generous estimate of the width of one character of a label, in SVG units.
	characterWidth = 6.0
)

// histogramView is a feature's SVG histogram. The baseline is drawn as outlines, and the current period as solid bars.
type histogramView struct {
	// UsualPath, CurrentPath and AxisPath are SVG path data.
	UsualPath, CurrentPath, AxisPath string
	// Top is the percentage that labels the top of the y-axis.
	Top    string
	Labels []axisLabel
}

type axisLabel struct {
	// X is the horizontal center of the label, in SVG units.
	X    int
	Text string
}

func newHistogramView(bins []drift.Bin) histogramView {
	const (
		missingCenter = plotRight - missingWidth/2 + 4
		missingBar    = 18.0
	)

	var values []drift.Bin
	var missing drift.Bin
	highest := 0.0
	for _, bin := range bins {
		highest = max(highest, bin.Current, bin.Usual)
		if bin.Condition.Operator == drift.IsMissing {
			missing = bin
		} else {
			values = append(values, bin)
		}
	}
	top := max(math.Ceil(highest*10), 1) / 10

	var usual, current strings.Builder
	drawBin := func(bin drift.Bin, center, width float64) {
		drawBar(&usual, center, width, bin.Usual/top)
		drawBar(&current, center, width/2, bin.Current/top)
	}
	slotWidth := (valuesRight - plotLeft) / float64(max(len(values), 1))
	for i, bin := range values {
		drawBin(bin, plotLeft+(float64(i)+0.5)*slotWidth, min(slotWidth, maxBarWidth))
	}
	drawBin(missing, missingCenter, missingBar)

	missingLabel := axisLabel{X: int(missingCenter), Text: "missing"}
	return histogramView{
		UsualPath:   usual.String(),
		CurrentPath: current.String(),
		AxisPath:    fmt.Sprintf("M%g %gH%gm8 0H%g", plotLeft, plotBottom, valuesRight, plotRight),
		Top:         format.Percent(top),
		Labels:      append(newAxisLabels(values, slotWidth), missingLabel),
	}
}

// drawBar appends a bar whose height is a fraction of the plot's.
func drawBar(path *strings.Builder, center, width, fraction float64) {
	if fraction > 0 {
		height := max(fraction*(plotBottom-plotTop), minBinHeight)
		fmt.Fprintf(path, "M%.1f %gv-%.1fh%.1fV%gz", center-width/2, plotBottom, height, width, plotBottom)
	}
}

// newAxisLabels labels each category, and as many numbers as fit. The label of a range is at its lower edge. Categories
// that follow numbers share one label if their own do not fit.
func newAxisLabels(bins []drift.Bin, slotWidth float64) []axisLabel {
	isCategory := func(bin drift.Bin) bool { return bin.Condition.Operator != drift.InRange }
	isCut := func(bin drift.Bin) bool { return fitLabel(bin.Label, slotWidth) != bin.Label }
	first := slices.IndexFunc(bins, isCategory)
	if first <= 0 || !slices.ContainsFunc(bins[first:], isCut) {
		return placeLabels(bins, slotWidth, valuesRight+characterWidth)
	}
	const text = "text"
	center := min(plotLeft+float64(first+len(bins))/2*slotWidth, valuesRight+characterWidth-textWidth(text)/2)
	return append(placeLabels(bins[:first], slotWidth, center-textWidth(text)/2), axisLabel{X: int(center), Text: text})
}

// placeLabels returns the labels that fit before the position right.
func placeLabels(bins []drift.Bin, slotWidth, right float64) []axisLabel {
	// Space the numeric labels evenly, by the width of the widest label.
	numberWidth := 0.0
	for _, bin := range bins {
		if bin.Condition.Min != nil {
			numberWidth = max(numberWidth, textWidth(formatEdge(*bin.Condition.Min)))
		}
	}

	var labels []axisLabel
	// free is where the next label may begin.
	free := 0.0
	for i, bin := range bins {
		left := plotLeft + float64(i)*slotWidth
		center, text, width := left+slotWidth/2, bin.Label, numberWidth
		switch low, high := bin.Condition.Min, bin.Condition.Max; {
		case bin.Condition.Operator != drift.InRange:
			text = fitLabel(text, slotWidth)
			width = textWidth(text) - characterWidth
		case low == nil:
			continue
		case high == nil || *high != *low:
			center, text = left, formatEdge(*low)
		}

		half := (width + characterWidth) / 2
		if center-half >= free && center+half <= right {
			labels = append(labels, axisLabel{X: int(center), Text: text})
			free = center + half
		}
	}
	return labels
}

func textWidth(text string) float64 {
	return float64(utf8.RuneCountInString(text)) * characterWidth
}

func formatEdge(edge float64) string {
	const maxLength = 10

	if text := strconv.FormatFloat(edge, 'f', -1, 64); len(text) <= maxLength {
		return text
	}
	return strconv.FormatFloat(edge, 'g', -1, 64)
}

func fitLabel(text string, width float64) string {
	characters := []rune(text)
	if limit := max(int((width-1)/characterWidth), 2); len(characters) > limit {
		return string(characters[:limit-1]) + "…"
	}
	return text
}
