/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package samplemodel

import "math"

// Predict returns one probability for each instance. The model is a logistic regression with a weight of ln 2 on every
// feature and no bias, so each unit of a feature doubles the odds: [1, 1] yields 0.8, and [-1, -1] yields 0.2.
func Predict(instances [][]float64) []float64 {
	predictions := make([]float64, len(instances))
	for i, features := range instances {
		var log2Odds float64
		for _, feature := range features {
			log2Odds += feature
		}
		predictions[i] = 1 / (1 + math.Exp2(-log2Odds))
	}
	return predictions
}
