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
	// MinSignTestOutputs is how many responses a [SignTest] needs in order to pass. With fewer, over a third of a
	// nondeterministic model's responses could change and still be attributed to chance.
	MinSignTestOutputs = 20
	// marginDeviations is the margin of a single test in standard deviations. Chance exceeds it in about 2.3 % of runs.
	marginDeviations = 2
)

// SignTest decides whether the changes in one API of one service exceed chance. Each request has three responses: the
// recorded one, the target's, and a new one from the original model (the baseline). If the target behaves like the
// original model, the target and the baseline are equally likely to give the outlier among the three.
type SignTest struct {
	// API names the service and the operation that were tested, such as "default/shop chat".
	API string `json:"api"`
	// Outputs counts the compared responses.
	Outputs          int `json:"outputs"`
	TargetOutliers   int `json:"target_outliers"`
	BaselineOutliers int `json:"baseline_outliers"`
	// Margin is how many more outliers than the baseline the target may have by chance.
	Margin int `json:"margin"`

	// untied counts the responses in which either the target or the baseline is an outlier, but not both.
	untied int
	// hasNoise is true if the original model, when asked again, changed any of its responses. If it is false, none of the
	// target's changes are attributed to chance.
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
