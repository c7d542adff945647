/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerspec

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// fragmentPrefix matches the start of a URL fragment that asks for Sidenote: "#sidenote" or "#sidenote={payload: None}".
// It forgives capitals and a wrong separator, because KServe's agent would ignore the settings and send every body.
var fragmentPrefix = regexp.MustCompile(`(?i)^sidenote\b=?`)

// LogURL returns the logger's URL in KServe's arguments, or an empty string.
func LogURL(arguments []string) string {
	return splitFlags(arguments)["log-url"]
}

// schemePrefix matches the start of a URL such as sidenote+http://sink. KServe admits any string as a URL. Its agent
// starts with any that parses, takes an unknown scheme for HTTP, and then fails to send each event, because net/http
// refuses the scheme. So that agent serves the model, and nothing leaves the pod.
var schemePrefix = regexp.MustCompile(`(?i)^sidenote\+`)

// HasSidenoteScheme reports whether the URL of KServe's logger begins with "sidenote+".
func HasSidenoteScheme(logURL string) bool {
	return schemePrefix.MatchString(logURL)
}

// AsksForSidenote reports whether the URL of KServe's logger begins with "sidenote+", or has the fragment #sidenote or
// any with a map.
func AsksForSidenote(logURL string) bool {
	_, fragment := splitLogURL(logURL)
	return HasSidenoteScheme(logURL) || isForSidenote(fragment)
}

// IsExposedByKServeAgent reports whether the URL of KServe's logger restricts bodies, although KServe's own agent would
// send them all to it.
func IsExposedByKServeAgent(logURL string) bool {
	sinkURL, _ := splitLogURL(logURL)
	return !URLRestrictions(logURL).IsZero() && sinkURL != "" && !HasSidenoteScheme(logURL)
}

// URLRestrictions returns the restrictions in the fragment of the URL of KServe's logger.
func URLRestrictions(logURL string) agentconfig.Restrictions {
	_, fragment := splitLogURL(logURL)
	asked, _ := agentconfig.ParseSettings(fragmentSettings(fragment)) // applyFragment reports the errors.
	return asked.Restrictions()
}

// splitLogURL returns the sink and the fragment in the URL of KServe's logger. "sidenote+" implies #sidenote.
func splitLogURL(logURL string) (sinkURL, fragment string) {
	sinkURL, fragment, _ = strings.Cut(schemePrefix.ReplaceAllString(logURL, ""), "#")
	if fragment == "" && HasSidenoteScheme(logURL) {
		fragment = "sidenote"
	}
	return sinkURL, fragment
}

// isForSidenote includes a misspelled name, as in "#sidenot={payload: None}", which then is an invalid setting.
func isForSidenote(fragment string) bool {
	hasMap := strings.Contains(fragment, "{") || strings.Contains(strings.ToUpper(fragment), "%7B")
	return hasMap || fragmentPrefix.MatchString(fragment)
}

// fragmentSettings returns the YAML in a URL fragment, which may be percent-encoded, or nil.
func fragmentSettings(fragment string) []byte {
	if !isForSidenote(fragment) {
		return nil
	}
	if decoded, err := url.PathUnescape(fragment); err == nil {
		fragment = decoded
	}
	return []byte(fragmentPrefix.ReplaceAllString(fragment, ""))
}

// applyFragment returns settings with the fields of a fragment's YAML. After an error, the result must not be used.
func applyFragment(
	settings agentconfig.Settings, settingsYAML []byte, denied metadata.Denylist,
) (agentconfig.Settings, error) {
	settings, unknownFields, err := settings.Override(settingsYAML)
	if err != nil {
		return settings, err
	}
	if len(unknownFields) > 0 {
		return settings, errors.New(strings.Join(unknownFields, "; "))
	}

	var fields map[string]yaml.Node
	_ = yaml.Unmarshal(settingsYAML, &fields) // Override has decoded the same map.
	errs := []error{settings.DiscardUnusableSinkFields()}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if !agentconfig.IsAllowedInURL(name) {
			errs = append(errs, fmt.Errorf("%s cannot be set in a URL", name))
		}
	}
	for _, attribute := range settings.Attributes {
		source := denied.ScaleTokenCount(attribute.Source)
		if source != attribute.Source {
			settings.SetSource(attribute.Name, source)
		}
		if pattern, isDenied := denied.MatchSource(source); isDenied {
			errs = append(errs, fmt.Errorf("%s is denied by the pattern %q in Sidenote's deny list", attribute.Key(), pattern))
		}
	}
	return settings, errors.Join(errs...)
}
