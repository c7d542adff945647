/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerspec

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// The names of the cluster's deny lists, as messages refer to them.
const (
	deniedAnnotationsSetting = "denied-annotations of config-logger"
	deniedValuesSetting      = "denied-values of config-logger"
)

// matchNothing is a regular expression that no string matches.
const matchNothing = `[^\s\S]`

// metadataKeyPattern is the syntax of a Kubernetes annotation or label key, without the length limits.
var metadataKeyPattern = regexp.MustCompile(
	`^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$`)

// metadataEntry is one element of a logger's metadataAnnotations or metadata list. An element of metadataAnnotations
// may be a pattern, in which case Attribute is empty.
type metadataEntry struct {
	MetadataSource
	// position is the path of the element relative to the logger, such as "metadata[0]".
	position string
	// isShorthand is true for an element of metadataAnnotations, which consists of an annotation key only.
	isShorthand bool
	// amendment is the Source of the Amendment that lists the element, or empty for the logger itself.
	amendment string
	// isClusterScoped is true if a ClusterLoggerBinding lists the element.
	isClusterScoped bool
}

// entries returns the elements of metadataAnnotations, followed by the elements of metadata.
func (a Amendment) entries() (entries []metadataEntry) {
	for i, key := range a.MetadataAnnotations {
		entry := metadataEntry{
			MetadataSource: MetadataSource{Annotation: key},
			position:       fmt.Sprintf("metadataAnnotations[%d]", i),
			isShorthand:    true,
			amendment:      a.Source,
		}
		if !entry.isPattern() {
			entry.Attribute = metadata.DefaultName(key)
		}
		entries = append(entries, entry)
	}
	for i, source := range a.Metadata {
		position := fmt.Sprintf("metadata[%d]", i)
		entries = append(entries, metadataEntry{MetadataSource: source, position: position, amendment: a.Source})
	}
	return entries
}

// String identifies the entry in messages. An annotation, the most common source, is identified by its bare key. The
// result never includes a literal value.
func (e metadataEntry) String() string {
	switch {
	case e.Label != "":
		return "label " + e.Label
	case e.NamespaceAnnotation != "":
		return "namespace annotation " + e.NamespaceAnnotation
	case e.NamespaceLabel != "":
		return "namespace label " + e.NamespaceLabel
	case e.Key() != "":
		return e.Kinds()[0] + " " + e.Key()
	case e.Annotation != "":
		return e.Annotation
	default:
		return "attribute " + e.Attribute
	}
}

// sourceKinds returns the JSON names of the source fields that are set. A valid entry has exactly one.
func (e metadataEntry) sourceKinds() []string {
	kinds := metadata.SetKinds("annotation", e.Annotation, "label", e.Label,
		"namespaceAnnotation", e.NamespaceAnnotation, "namespaceLabel", e.NamespaceLabel)
	return slices.Concat(kinds, e.Kinds(), metadata.SetKinds("value", e.Value))
}

// sourceKey returns the annotation key, label key, header name or field of an entry with a single source. It is empty
// for a literal value.
func (e metadataEntry) sourceKey() string {
	return cmp.Or(e.Annotation, e.Label, e.NamespaceAnnotation, e.NamespaceLabel, e.Key())
}

func (e metadataEntry) isFromNamespace() bool {
	return e.NamespaceAnnotation != "" || e.NamespaceLabel != ""
}

// isShared reports whether the entry's value does not depend on the model, so that it holds for every Revision.
func (e metadataEntry) isShared() bool {
	return e.isFromNamespace() || (e.isClusterScoped && e.Value != "")
}

// subfields returns the paths of the named fields of the entry, relative to the logger.
func (e metadataEntry) subfields(names ...string) []string {
	var fields []string
	for _, name := range names {
		fields = append(fields, e.position+"."+name)
	}
	return fields
}

func (e metadataEntry) isPattern() bool {
	return strings.Contains(e.Annotation, "*")
}

// matchesKey reports whether a pattern entry matches an annotation key.
func (e metadataEntry) matchesKey(key string) bool {
	return strings.HasPrefix(key, strings.TrimSuffix(e.Annotation, "*"))
}

// metadataResolver holds the state of resolveMetadata.
type metadataResolver struct {
	*resolver
	attributes metadata.Set
	// owners maps the name of each listed or matched attribute to its entry.
	owners map[string]metadataEntry
	// count is the number of attributes so far, including the listed ones that have no value.
	count int
	// reservedBytes is the part of the size limit that further values must leave free.
	reservedBytes int
	// patterns are the valid patterns of all tiers so far.
	patterns []metadataEntry
}

// resolveMetadata computes the event attributes, one tier after the other. When names collide or a limit is reached,
// earlier attributes take precedence.
func (r *resolver) resolveMetadata() {
	attributes := make(metadata.Set)
	m := &metadataResolver{resolver: r, attributes: attributes, owners: make(map[string]metadataEntry)}
	cluster, team := r.metadataTiers()
	m.addTier(cluster)
	clusterMappedAttributes := r.settings.Attributes
	if len(clusterMappedAttributes) > 0 {
		m.reservedBytes = metadata.ReservedBytes
	}
	for _, tier := range team {
		m.addTier(tier)
	}
	// Reserve only if a team's headers or fields compete for the room.
	if len(r.settings.Attributes) > len(clusterMappedAttributes) {
		for i, attribute := range r.settings.Attributes {
			r.settings.Attributes[i].IsReserved = slices.Contains(clusterMappedAttributes, attribute)
		}
	}
	if len(m.patterns) > 0 {
		r.settings.Listing.MatchesKey = m.matchesKey
	}

	// Drop the placeholders of the attributes that the agent reads from each request.
	for _, attribute := range r.settings.Attributes {
		delete(attributes, attribute.Name)
	}
	r.settings.Metadata = attributes

	// The agent reads these headers without being asked to, and does not have the list of denied keys.
	for _, header := range metadata.SessionHeaders() {
		if _, isDenied := r.policy.DeniedAnnotations.Match(header.Name); isDenied {
			r.settings.DeniedHeaders = append(r.settings.DeniedHeaders, header.Name)
		}
	}
}

// addTier adds the attributes that entries list explicitly, and then the annotations that their patterns match. Shared
// values come before all others, so that a model's own values cannot crowd them out.
func (r *metadataResolver) addTier(entries []metadataEntry) {
	var shared, others, patterns []metadataEntry
	for _, entry := range r.claimNames(slices.Clone(entries)) {
		entry.Source = r.policy.DeniedAnnotations.ScaleTokenCount(entry.Source)
		isValid := false
		r.blame(entry, func() { isValid = r.validateEntry(entry) })
		switch {
		case !isValid:
		case entry.isPattern():
			patterns = append(patterns, entry)
		case entry.isShared():
			shared = append(shared, entry)
		default:
			others = append(others, entry)
		}
	}
	r.addListed(append(shared, others...))
	r.addPatternMatches(patterns, entries)
}

// addListed adds the attributes of valid entries that are not patterns.
func (r *metadataResolver) addListed(entries []metadataEntry) {
	entryByAttribute := make(map[string]metadataEntry)
	loggerCount := 0
	for _, entry := range entries {
		r.blame(entry, func() {
			if first, isDuplicate := entryByAttribute[entry.Attribute]; isDuplicate {
				message := fmt.Sprintf("%s and %s both map to attribute %q", first, entry, entry.Attribute)
				r.reject(AttributeMissing, message, "remove one, or "+r.renameRemedy(entry), first.position, entry.position)
				return
			}
			entryByAttribute[entry.Attribute] = entry
			if entry.amendment == "" {
				loggerCount++
			}
			r.count++
			if r.count <= metadata.MaxAttributes {
				r.addEntry(entry)
			} else if entry.amendment != "" || loggerCount <= metadata.MaxAttributes {
				r.problems = append(r.problems, Problem{
					Fields: []string{r.fieldPath(entry.position)},
					Reason: AttributeMissing,
					Message: fmt.Sprintf("%s: the logger and its bindings with effect Amend exceed %d attributes",
						entry, metadata.MaxAttributes),
					Remedy: "list fewer attributes",
				})
			}
		})
	}
	if loggerCount > metadata.MaxAttributes {
		remedy := fmt.Sprintf("list at most %d", metadata.MaxAttributes)
		r.reject(AttributeMissing, fmt.Sprintf("too many attributes (%d)", loggerCount), remedy,
			"metadataAnnotations", "metadata")
	}
}

// deniedValuePatterns encodes a deny list for the agent settings. In the settings, an empty list means the default
// list, so an empty deny list is encoded as a pattern that matches nothing.
func deniedValuePatterns(denyList metadata.DeniedValues) []string {
	switch {
	case denyList.Equal(metadata.DefaultDeniedValues()):
		return nil
	case len(denyList) == 0:
		return []string{matchNothing}
	default:
		return denyList.Patterns()
	}
}

// validateEntry checks an entry on its own, regardless of its value and of other entries. It records at most one
// problem and reports whether the entry is valid.
func (r *resolver) validateEntry(entry metadataEntry) bool {
	kinds := entry.sourceKinds()
	denyPattern, isDenied := r.policy.DeniedAnnotations.Match(entry.sourceKey())
	if entry.Key() != "" {
		denyPattern, isDenied = r.policy.DeniedAnnotations.MatchSource(entry.Source)
	}

	switch {
	case len(kinds) == 0 && entry.isShorthand:
		r.reject(AttributeMissing, "annotation key is empty", "specify a key, or remove the entry", entry.position)
	case len(kinds) == 0:
		kinds = strings.Fields("annotation label namespaceAnnotation namespaceLabel header field baggage " +
			"responseHeader responseField value")
		r.reject(AttributeMissing, entry.String()+" has no source", "set one of "+strings.Join(kinds, ", "),
			entry.subfields(kinds...)...)
	case len(kinds) > 1:
		r.reject(AttributeMissing, entry.String()+" has multiple sources", "set only one", entry.subfields(kinds...)...)
	case isDenied && entry.Value == "":
		message := fmt.Sprintf("%s: %v", entry, deniedKeyError(denyPattern))
		r.reject(AttributeMissing, message, "use a different "+kinds[0], entry.position)
	case entry.isShorthand && entry.isPattern():
		return r.validatePattern(entry)
	case strings.Contains(entry.Annotation+entry.Label+entry.NamespaceAnnotation+entry.NamespaceLabel, "*"):
		r.reject(AttributeMissing, entry.String()+" is a pattern, but an attribute has a single value",
			"specify an exact key; only metadataAnnotations accepts patterns", entry.subfields(kinds...)...)
	default:
		return r.validateNames(entry)
	}
	return false
}

// validatePattern checks that a pattern has the form "prefix/*".
func (r *resolver) validatePattern(entry metadataEntry) bool {
	prefix, hasSuffix := strings.CutSuffix(entry.Annotation, "/*")
	if hasSuffix && prefix != "" && !strings.ContainsAny(prefix, "*/") {
		return true
	}
	r.reject(AttributeMissing, fmt.Sprintf("invalid pattern %q", entry.Annotation),
		"use the form prefix/*, such as example.com/*, or list each key", entry.position)
	return false
}

// validateNames checks the attribute name of an entry, and its header name or field if it has one.
func (r *resolver) validateNames(entry metadataEntry) bool {
	if err := metadata.ValidateName(entry.Attribute); err != nil {
		r.reject(AttributeMissing, fmt.Sprintf("%s: %v", entry, err), r.renameRemedy(entry), entry.position)
		return false
	}
	if entry.Source == (metadata.Source{}) {
		return true
	}
	if err := r.settings.ValidateSource(entry.Source); err != nil {
		r.rejectError(AttributeMissing, fmt.Errorf("%s: %w", entry, err), entry.position)
		return false
	}
	return true
}

// renameRemedy explains how to give an entry with a single source a different attribute name.
func (r *resolver) renameRemedy(entry metadataEntry) string {
	if entry.sourceKey() == "" {
		return "choose a different attribute name"
	}
	return fmt.Sprintf("set the attribute name in %s: {attribute: NAME, %s: %s}",
		r.fieldPath("metadata"), entry.sourceKinds()[0], entry.sourceKey())
}

// addEntry adds the attribute of a valid entry that is not a pattern, or records why it cannot be added.
func (r *metadataResolver) addEntry(entry metadataEntry) {
	if entry.Key() != "" {
		r.settings.SetSource(entry.Attribute, entry.Source)
		// A placeholder makes it count toward the maximum number of attributes, which the caller has checked.
		_ = r.attributes.Add(entry.Attribute, "")
		return
	}

	if entry.isShared() {
		r.settings.Listing.Shared = append(r.settings.Listing.Shared, entry.Attribute)
	}
	value, objectField, found := r.lookupValue(entry)
	if !found {
		r.settings.Listing.Missing = append(r.settings.Listing.Missing, entry.Attribute)
		r.warnKeyNotFound(entry)
		return
	}

	if err := r.addAttribute(entry.Attribute, value); err != nil {
		r.settings.Listing.Missing = append(r.settings.Listing.Missing, entry.Attribute)
		fields := []string{r.fieldPath(entry.position)}
		if objectField != "" {
			fields = slices.Insert(fields, 0, objectField)
		}
		r.problems = append(r.problems, Problem{
			Fields:   fields,
			Reason:   AttributeMissing,
			Message:  fmt.Sprintf("%s: %v", entry, err),
			Remedy:   "change the value, or remove the entry from the logger",
			Blocking: true,
		})
	}
}

// lookupValue returns the value of an annotation, label or literal entry. objectField is the path of the annotation
// or label in the object, and is empty for a literal and for a value of the namespace.
func (r *resolver) lookupValue(entry metadataEntry) (value, objectField string, found bool) {
	switch {
	case entry.Annotation != "":
		value, found = r.object.Annotations[entry.Annotation]
		return value, "metadata.annotations[" + entry.Annotation + "]", found
	case entry.Label != "":
		value, found = r.object.Labels[entry.Label]
		return value, "metadata.labels[" + entry.Label + "]", found
	case entry.NamespaceAnnotation != "":
		value, found = r.object.NamespaceAnnotations[entry.NamespaceAnnotation]
		return value, "", found
	case entry.NamespaceLabel != "":
		value, found = r.object.NamespaceLabels[entry.NamespaceLabel]
		return value, "", found
	default:
		return entry.Value, "", true
	}
}

// warnKeyNotFound records a non-blocking problem for an annotation or label that the object does not have.
func (r *resolver) warnKeyNotFound(entry metadataEntry) {
	problem := Problem{
		Fields:  []string{r.fieldPath(entry.position)},
		Reason:  AttributeMissing,
		Message: entry.String() + ": not found on the object",
	}
	if entry.isFromNamespace() {
		problem.Message = entry.String() + ": not found on the namespace"
		problem.Remedy = "add it to the namespace, or remove the entry from the logger"
	}
	if !metadataKeyPattern.MatchString(entry.sourceKey()) {
		problem.Message = entry.String() + ": not a valid annotation or label key"
		problem.Remedy = "list each key separately, such as example.com/team"
	}
	r.problems = append(r.problems, problem)
}

// addAttribute adds an attribute, unless its value is denied or invalid or the attribute would exceed a limit.
func (r *metadataResolver) addAttribute(name, value string) error {
	if denyPattern, isDenied := r.policy.DeniedValues.Match(value); isDenied {
		return fmt.Errorf("value is denied by the pattern %q in %s", denyPattern, deniedValuesSetting)
	}
	if err := r.attributes.Add(name, value); err != nil {
		return err
	}

	size, note := metadata.Size, ""
	if r.spec.Profile == agentconfig.ProfileKServe {
		size, note = metadata.KServeSize, " (the kserve profile repeats each value as JSON)"
	}
	if r.reservedBytes > 0 {
		note += " (the rest is reserved for the headers and fields that a ClusterLoggerBinding lists)"
	}
	totalBytes := 0
	for name, value := range r.attributes {
		totalBytes += size(name, value)
	}
	if maxBytes := metadata.MaxTotalBytes - r.reservedBytes; totalBytes > maxBytes {
		delete(r.attributes, name)
		return fmt.Errorf("attribute %q brings the total size of attributes to %d bytes: must be at most %d bytes%s",
			name, totalBytes, maxBytes, note)
	}
	return nil
}

// addPatternMatches adds the annotations that the patterns match, in key order. It skips an annotation that the
// pattern's own object also lists among entries. Problems are never blocking, because another tool might have written
// the annotation.
func (r *metadataResolver) addPatternMatches(patterns, entries []metadataEntry) {
	if len(patterns) == 0 {
		return
	}
	r.patterns = append(r.patterns, patterns...)
	if r.settings.Listing.MatchedKeys == nil {
		r.settings.Listing.MatchedKeys = make(map[string]string)
	}

	for _, key := range slices.Sorted(maps.Keys(r.object.Annotations)) {
		i := slices.IndexFunc(patterns, func(pattern metadataEntry) bool {
			isListed := func(e metadataEntry) bool { return e.Annotation == key && e.amendment == pattern.amendment }
			return pattern.matchesKey(key) && !slices.ContainsFunc(entries, isListed)
		})
		if i < 0 {
			continue
		}
		match := patterns[i]
		match.Attribute, match.Annotation = metadata.DefaultName(key), key
		if err := r.addPatternMatch(match); err != nil {
			r.problems = append(r.problems, Problem{
				Fields:    []string{r.fieldPath(match.position)},
				Reason:    AttributeMissing,
				Message:   fmt.Sprintf("%s: %v", key, err),
				Amendment: match.amendment,
			})
		}
	}
}

// addPatternMatch adds one annotation that a pattern matches, and claims its attribute name.
func (r *metadataResolver) addPatternMatch(match metadataEntry) error {
	name, key := match.Attribute, match.Annotation
	if denyPattern, isDenied := r.policy.DeniedAnnotations.Match(key); isDenied {
		return deniedKeyError(denyPattern)
	}
	if err := metadata.ValidateName(name); err != nil {
		return err
	}
	if owner, isOwned := r.owners[name]; isOwned {
		if owner.MetadataSource == match.MetadataSource {
			return nil // Another binding sends the same attribute.
		}
		return takenNameError(owner, match)
	}

	if err := r.addAttribute(name, r.object.Annotations[key]); err != nil {
		return err
	}
	r.owners[name] = match
	r.count++
	r.settings.Listing.MatchedKeys[name] = key
	return nil
}

// matchesKey reports whether a pattern would turn a further annotation into an attribute.
func (r *metadataResolver) matchesKey(key string) bool {
	_, isDenied := r.policy.DeniedAnnotations.Match(key)
	_, isNameTaken := r.owners[metadata.DefaultName(key)]
	isMatch := slices.ContainsFunc(r.patterns, func(pattern metadataEntry) bool { return pattern.matchesKey(key) })
	return isMatch && !isDenied && !isNameTaken
}

func deniedKeyError(denyPattern string) error {
	return fmt.Errorf("denied by the pattern %q in %s", denyPattern, deniedAnnotationsSetting)
}
