/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"math"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// Setup says when and how a replay was made. It contains no credentials, and nothing from any request or response.
type Setup struct {
	Started time.Time `json:"started"`
	// Host is the host and port of the target's URL. The path is left out, because it can contain a key.
	Host string `json:"host"`
	// Model is the model name that replaced the recorded name in each request. It is empty if names were not replaced.
	Model string `json:"model,omitempty"`
	// IsEdited is true if the user changed the request before it was sent.
	IsEdited bool `json:"edited,omitempty"`

	Tolerance         float64  `json:"tolerance"`
	AbsoluteTolerance float64  `json:"absolute_tolerance"`
	IgnoredFields     []string `json:"ignored_fields,omitempty"`
}

// NewSetup describes a replay with these options.
func NewSetup(options Options, started time.Time) *Setup {
	return &Setup{
		Started:           started.UTC().Truncate(time.Millisecond),
		Host:              options.Target.URL.Host,
		Model:             options.Target.Model,
		Tolerance:         options.Comparer.Tolerance,
		AbsoluteTolerance: options.Comparer.AbsoluteTolerance,
		IgnoredFields:     options.Comparer.IgnoredFields,
	}
}

// Comparer returns the Comparer of the replay. For a nil Setup that is [DefaultComparer].
func (s *Setup) Comparer() Comparer {
	if s == nil {
		return DefaultComparer()
	}
	return Comparer{Tolerance: s.Tolerance, AbsoluteTolerance: s.AbsoluteTolerance, IgnoredFields: s.IgnoredFields}
}

const partsPerMillion = 1e6

// StoredRank returns the rank of a result from the columns of its Replayed exchange.
func StoredRank(replayed *table.Exchange) Rank {
	rank := Rank{Outcome: replayed.Outcome, Share: float64(replayed.ChangePPM) / partsPerMillion}
	_ = rank.Severity.UnmarshalText([]byte(replayed.ChangeKind)) // It accepts every name.
	return rank
}

// storeRank writes the severity and the size of a change to the exchange's columns, where StoredRank reads them.
func storeRank(replayed *table.Exchange, difference Difference) {
	if difference.Share > 0 {
		replayed.ChangeKind = difference.Severity.String()
		replayed.ChangePPM = int64(math.Ceil(difference.Share * partsPerMillion))
	}
}
