/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"fmt"
	"math"

	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// MinSignTestOutputs is how many outputs a [SignTest] needs for a pass. With fewer, its margin is over a third of
	// the outputs of a model that samples.
	MinSignTestOutputs = 20
	// marginDeviations is the margin of a single test in standard deviations. Chance exceeds it in about 2.3 % of runs.
	marginDeviations = 2
)

// SignTest decides whether the changes in one API of one service exceed chance. If the target is the recorded model,
// its response is as likely as the baseline's to be the outlier among the three.
type SignTest struct {
	// API names the service and the operation that were tested, such as "default/shop chat".
	API string `json:"api"`
	// Outputs counts the compared responses.
	Outputs          int `json:"outputs"`
	TargetOutliers   int `json:"targetOutliers"`
	BaselineOutliers int `json:"baselineOutliers"`
	// Margin is how many more outliers than the baseline the target may have by chance.
	Margin int `json:"margin"`

	// untied counts the responses in which either the target or the baseline is an outlier, but not both.
	untied int
	// hasNoise is false if the baseline has repeated every response, or was not asked. Each change then counts.
	hasNoise bool
}

func (t *SignTest) add(result Result) {
	isChanged := result.Replayed.Outcome == OutcomeChanged
	t.Outputs++
	t.hasNoise = t.hasNoise || result.HasNoise
	if isChanged {
		t.TargetOutliers++
	}
	if result.IsBaselineOutlier {
		t.BaselineOutliers++
	}
	if isChanged != result.IsBaselineOutlier {
		t.untied++
	}
}

// setMargin computes Margin, and widens it with the number of tests in the replay. The normal tail falls faster than
// exp(-z²/2), so adding 2*ln(tests) to z² divides each test's false alarm rate by at least tests.
func (t *SignTest) setMargin(tests int) {
	squaredDeviations := marginDeviations*marginDeviations + 2*math.Log(float64(tests))
	t.Margin = int(math.Sqrt(squaredDeviations * float64(t.untied)))
}

// changes estimates how many responses changed other than by chance.
func (t SignTest) changes() int {
	if excess := t.TargetOutliers - t.BaselineOutliers; excess > t.Margin {
		return excess
	}
	return 0
}

func (t SignTest) isTooSmall() bool {
	return t.changes() == 0 && t.Outputs < MinSignTestOutputs
}

// String gives the counts, the margin and the result in one line.
func (t SignTest) String() string {
	result := "within chance"
	if t.changes() > 0 {
		result = "beyond chance"
	} else if t.isTooSmall() {
		result = "too few outputs to tell"
	}
	return fmt.Sprintf("%s: %s. The target has %s in %s, the baseline %s, and the margin is %s",
		t.API, result, strutil.Count(t.TargetOutliers, "outlier"), strutil.Count(t.Outputs, "output"),
		format.Count(t.BaselineOutliers), format.Count(t.Margin))
}
