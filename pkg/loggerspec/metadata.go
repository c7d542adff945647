/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerspec

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/metadata"
)

// source is an entry of the logger. One of metadataAnnotations may be a pattern, which has no attribute.
type source struct {
	MetadataSource
	field string
	// isKey says that it is one of metadataAnnotations.
	isKey bool
}

// String names the source: an annotation, which is the usual one, by its key alone. It never has a fixed value.
func (s source) String() string {
	switch {
	case s.Label != "":
		return "label " + s.Label
	case s.Header != "":
		return "header " + s.Header
	case s.Annotation != "":
		return s.Annotation
	default:
		return "attribute " + s.Attribute
	}
}

func (s source) isPattern() bool { return strings.Contains(s.Annotation, "*") }

// matches reports whether a pattern stands for the key of an annotation.
func (s source) matches(key string) bool {
	return strings.HasPrefix(key, strings.TrimSuffix(s.Annotation, "*"))
}

// sources returns the entries in the order of their fields.
func (l Spec) sources() (sources []source) {
	for i, key := range l.MetadataAnnotations {
		s := source{MetadataSource{Annotation: key}, fmt.Sprintf("metadataAnnotations[%d]", i), true}
		if !s.isPattern() {
			s.Attribute = metadata.DefaultName(key)
		}
		sources = append(sources, s)
	}
	for i, s := range l.Metadata {
		sources = append(sources, source{s, fmt.Sprintf("metadata[%d]", i), false})
	}
	return sources
}

// setMetadata selects the attributes that the logger lists, and then the annotations that its patterns match. Those that
// come first take precedence.
func (r *resolution) setMetadata() {
	set := make(metadata.Set)
	var patterns []source
	owners := make(map[string]source)
	for _, s := range r.sources() {
		if !r.isValid(s) {
			continue
		}
		if s.isPattern() {
			patterns = append(patterns, s)
			continue
		}
		if first, isTaken := owners[s.Attribute]; isTaken {
			r.refuse(AttributeMissing, fmt.Sprintf("%s and %s both give the attribute %q", first, s, s.Attribute), "remove one, or "+r.renaming(s), first.field, s.field)
			continue
		}
		owners[s.Attribute] = s
		if len(owners) <= metadata.MaxAttributes {
			r.add(set, s)
		}
	}
	if count := len(owners); count > metadata.MaxAttributes {
		r.refuse(AttributeMissing, fmt.Sprintf("%d attributes are listed, and at most %d can go into an event", count, metadata.MaxAttributes), "list fewer", "metadataAnnotations", "metadata")
	}
	r.addMatches(set, patterns)
	maps.DeleteFunc(set, func(name, _ string) bool { return r.settings.Headers[name] != "" })
	r.settings.Metadata = set
	if denied := r.rules.DeniedValues; !denied.Equal(metadata.DefaultDeniedValues()) {
		if r.settings.DeniedValues = denied.Patterns(); len(denied) == 0 {
			r.settings.DeniedValues = []string{`[^\s\S]`} // No value matches it.
		}
	}
}

// isValid refuses a source for what it is, whatever the others and the value are.
func (r *resolution) isValid(s source) bool {
	var given []string
	for _, each := range [][2]string{{"annotation", s.Annotation}, {"label", s.Label}, {"header", s.Header}, {"value", s.Value}} {
		if each[1] != "" {
			given = append(given, each[0])
		}
	}
	within := func(names ...string) (fields []string) {
		for _, name := range names {
			fields = append(fields, s.field+"."+name)
		}
		return fields
	}
	pattern, isDenied := r.rules.DeniedAnnotations.Match(s.Annotation + s.Label + s.Header)
	message, remedy, fields := "", "", []string{s.field}
	switch {
	case len(given) == 0 && s.isKey:
		message, remedy = "the key is empty", "write the key of an annotation, or remove the entry"
	case len(given) == 0:
		message, remedy, fields = s.String()+" has no source", "write one of annotation, label, header and value", within("annotation", "label", "header", "value")
	case len(given) > 1:
		message, remedy, fields = s.String()+" has several sources", "write one of them", within(given...)
	case isDenied && s.Value == "":
		message, remedy = fmt.Sprintf("%s: denied-annotations of config-logger denies %q", s, pattern), "list another "+given[0]
	case s.isKey && s.isPattern():
		if prefix, isPrefix := strings.CutSuffix(s.Annotation, "/*"); isPrefix && prefix != "" && !strings.ContainsAny(prefix, "*/") {
			return true
		}
		message, remedy = fmt.Sprintf("the pattern %q is not of the form prefix/*", s.Annotation), "write one such as example.com/*, or list each key"
	case strings.Contains(s.Annotation+s.Label, "*"):
		message, remedy, fields = s.String()+" is a pattern, and an attribute has one value", "write a key; metadataAnnotations takes patterns", within(given...)
	default:
		err := metadata.ValidateName(s.Attribute)
		if err != nil {
			remedy = r.renaming(s)
		} else if s.Header != "" {
			err = metadata.ValidateHeader(s.Header)
		}
		if err == nil {
			return true
		}
		message = s.String() + ": " + err.Error()
	}
	r.refuse(AttributeMissing, message, remedy, fields...)
	return false
}

// renaming says how a source gets another attribute.
func (r *resolution) renaming(s source) string {
	for kind, key := range map[string]string{"annotation": s.Annotation, "label": s.Label, "header": s.Header} {
		if key != "" {
			return fmt.Sprintf("name it in %s: {attribute: NAME, %s: %s}", r.at("metadata"), kind, key)
		}
	}
	return "write another attribute"
}

// validKey is what Kubernetes takes as the key of an annotation or a label, without its bounds.
var validKey = regexp.MustCompile(`^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$`)

// add adds the attribute of a source, or says why events go without it.
func (r *resolution) add(set metadata.Set, s source) {
	value, isFound, place := s.Value, true, ""
	switch {
	case s.Header != "":
		if r.settings.Headers == nil {
			r.settings.Headers = make(map[string]string)
		}
		r.settings.Headers[s.Attribute] = http.CanonicalHeaderKey(s.Header)
		_ = set.Add(s.Attribute, "") // It keeps the place of a value that each request brings.
		return
	case s.Annotation != "":
		value, isFound = r.object.Annotations[s.Annotation]
		place = "metadata.annotations[" + s.Annotation + "]"
	case s.Label != "":
		value, isFound = r.object.Labels[s.Label]
		place = "metadata.labels[" + s.Label + "]"
	}
	problem := Problem{Fields: []string{r.at(s.field)}, Reason: AttributeMissing}
	if !isFound {
		problem.Message = s.String() + ": not on the object"
		if !validKey.MatchString(s.Annotation + s.Label) {
			problem.Message, problem.Remedy = s.String()+": no annotation or label can have this key", "write each key by itself, such as example.com/team"
		}
	} else if err := r.permit(set, s.Attribute, value); err == nil {
		return
	} else {
		problem.Message, problem.Remedy, problem.Blocking = s.String()+": "+err.Error(), "change the value, or don't list it", true
		if place != "" {
			problem.Fields = []string{place, r.at(s.field)}
		}
	}
	r.problems = append(r.problems, problem)
}

// permit adds an attribute unless its value must not be sent, or an event has no room for it.
func (r *resolution) permit(set metadata.Set, name, value string) error {
	if pattern, isDenied := r.rules.DeniedValues.Match(value); isDenied {
		return fmt.Errorf("denied-values of config-logger denies the value by the pattern %q", pattern)
	}
	return set.Add(name, value)
}

// addMatches adds the annotations that patterns match, in the order of their keys. An annotation that is also listed by its
// key isn't a match. None is refused: another tool may have written it.
func (r *resolution) addMatches(set metadata.Set, patterns []source) {
	listed, names := make(map[string]bool), make(map[string]string)
	for _, s := range r.sources() {
		listed[s.Annotation] = true
		names[s.Attribute] = s.String()
	}
	for _, key := range slices.Sorted(maps.Keys(r.object.Annotations)) {
		i := slices.IndexFunc(patterns, func(p source) bool { return p.matches(key) })
		if i < 0 || listed[key] {
			continue
		}
		name := metadata.DefaultName(key)
		err := metadata.ValidateName(name)
		if pattern, isDenied := r.rules.DeniedAnnotations.Match(key); isDenied {
			err = fmt.Errorf("denied-annotations of config-logger denies %q", pattern)
		} else if owner, isTaken := names[name]; isTaken && err == nil {
			err = fmt.Errorf("the attribute %q is of %s", name, owner)
		}
		if err == nil {
			err = r.permit(set, name, r.object.Annotations[key])
		}
		if err != nil {
			r.problems = append(r.problems, Problem{Fields: []string{r.at(patterns[i].field)}, Reason: AttributeMissing, Message: key + ": " + err.Error()})
			continue
		}
		names[name] = key
	}
}
