/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"fmt"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// PseudonymSecretName is the Secret in a model's namespace that has the key for pseudonyms, in PseudonymSecretKey.
const (
	PseudonymSecretName = "sidenote-pseudonyms"
	PseudonymSecretKey  = "key"
)

// maxPseudonyms limits the list of one source.
const maxPseudonyms = 100

// Pseudonyms returns the names that the sources list for pseudonyms.
func (rs RedactSources) Pseudonyms() (names []string) {
	for _, source := range rs {
		if names == nil {
			names = source.Pseudonyms
		} else if len(source.Pseudonyms) > 0 {
			names = union(names, source.Pseudonyms)
		}
	}
	return names
}

// Pseudonymized returns the attributes that pseudonyms replace. The threads go with the session, because their IDs
// repeat that of a session, or stand for it.
func (rs RedactSources) Pseudonymized() []string {
	names := Redact{Pseudonyms: rs.Pseudonyms()}.resolveAliases().Pseudonyms
	if slices.Contains(names, cloudevent.SessionID) {
		return union(names, []string{cloudevent.ThreadID, cloudevent.ParentThreadID})
	}
	return names
}

// pseudonymAliases maps a name in Pseudonyms to the attribute that it selects too.
var pseudonymAliases = map[string]string{"user": cloudevent.UserID, "session": cloudevent.SessionID}

// resolveAliases adds the attributes that aliases select, because earlier sidecars know no aliases.
func (r Redact) resolveAliases() Redact {
	for _, name := range r.Pseudonyms {
		if attribute, isAlias := pseudonymAliases[name]; isAlias {
			r.Pseudonyms = union(r.Pseudonyms, []string{attribute})
		}
	}
	return r
}

// CanPseudonymize reports whether a name in Pseudonyms selects an attribute that requests can give these settings.
func (s *Settings) CanPseudonymize(name string) bool {
	_, isMapped := s.Source(name)
	return isMapped || name == cloudevent.UserID || pseudonymAliases[name] != "" || metadata.BuiltInHeaders(name) != nil
}

// PseudonymsFor returns the restrictions that replace attributes by pseudonyms, and forbid nothing else.
func PseudonymsFor(attributes []string) Restrictions {
	return NewRestrictions(PayloadAll, "", Redact{Pseudonyms: attributes})
}

func validatePseudonyms(names []string) error {
	if len(names) > maxPseudonyms {
		return fmt.Errorf("redact.pseudonyms: must have at most %d attributes", maxPseudonyms)
	}
	for _, name := range names {
		isClientID := name == cloudevent.RequestID || name == cloudevent.ClientRequestID
		if err := metadata.ValidateName(name); err != nil && !isClientID {
			return fixable.Errorf("redact.pseudonyms: %w", err).
				WithRemedy("name an attribute that comes from a request, such as userid or sessionid")
		}
	}
	return nil
}
