/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"fmt"
	"iter"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/internal/cesql"
	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
)

// The limits of Sampling.Always.
const (
	MaxConditions     = 16
	MaxConditionBytes = 1 << 10
)

// HiddenFromConditions lists the attributes that no expression of Sampling.Always sees. They depend on whether the event
// has its body, or on its delivery, and the result of a condition must not.
var HiddenFromConditions = []string{
	cloudevent.SampledRate, cloudevent.ShedEvents, cloudevent.Kept, cloudevent.AgentSequence, cloudevent.EncodedAttributes,
	cloudevent.DataContentType, cloudevent.Omitted, cloudevent.Partial, cloudevent.BodyBytes, cloudevent.Merged,
	cloudevent.InferenceHeaderLen, cloudevent.GenAIResponseID, cloudevent.Redacted, cloudevent.Pseudonyms,
}

// ConditionErrors yields the field and the reason for each fault in Sampling.Always.
func (s Settings) ConditionErrors() iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		if len(s.Sampling.Always) == 0 {
			return
		}
		if err := s.validateConditionList(); err != nil {
			yield("sampling.always", err)
			return
		}
		for i, source := range s.Sampling.Always {
			if err := validateCondition(source); err != nil && !yield(fmt.Sprintf("sampling.always[%d]", i), err) {
				return
			}
		}
	}
}

func (s Settings) validateConditionList() error {
	switch {
	case len(s.Sampling.Always) > MaxConditions:
		return fixable.Errorf("must have at most %d expressions", MaxConditions).WithRemedy("join some with OR")
	case s.Sampling.Percent == 0:
		return fixable.Errorf("needs sampling.percent").
			WithRemedy("set the percentage of the other exchanges to log, which can be as low as 0.0001")
	case s.Mode == ModeRequest:
		return fixable.Errorf("the mode request has no response event for a condition to match").
			WithRemedy("use the mode all or response")
	case s.Profile == ProfileKServe:
		return fixable.Errorf("the profile kserve cannot keep exchanges by a condition").
			WithRemedy("use the profile sidenote, or remove sampling.always")
	default:
		return nil
	}
}

func validateCondition(source string) error {
	if len(source) > MaxConditionBytes {
		return fixable.Errorf("must have at most %d bytes", MaxConditionBytes).WithRemedy("split it into several expressions")
	}
	_, err := cesql.ParseCondition(source)
	return err
}
