/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"encoding/json"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/kube"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
)

// listEach is like list, but an object that does not fit its type, as one of a later release may not, does not fail
// the others. It keeps the fields that do fit, and gets an entry in [List.Malformed].
func listEach[T any, P objectPointer[T]](c *collector, into *List[T], r resource, namespace string) {
	c.reads.Go(func() {
		objects := readList[json.RawMessage](c, r, namespace, nil)
		*into = List[T]{Items: make([]T, len(objects.Items)), IsAbsent: objects.IsAbsent, Err: objects.Err}
		for i, data := range objects.Items {
			object := P(&into.Items[i])
			err := kube.DecodeWithPaths(data, object)
			if err == nil {
				continue
			}
			_ = json.Unmarshal(data, object) // This form continues after an invalid URL or quantity.
			into.Malformed = append(into.Malformed, malformedError{r.plural, kube.ObjectKey(object), kube.InvalidField(err)})
		}
	})
}

// malformedError names a field that does not fit its type. It omits the value, because a URL can hold a secret.
type malformedError struct {
	resource, object, field string
}

func (e *malformedError) Error() string {
	return fmt.Sprintf("cannot read %s of %s %s", e.field, e.resource, e.object)
}

func (e *malformedError) result() Result {
	return unread(e).withRemedy("Correct the field, or use the release of sidenote that the cluster runs.")
}

// findMalformed returns why an item was decoded only in part, or nil.
func (l *List[T]) findMalformed(item metav1.Object) *malformedError {
	return findFunc(l.Malformed, func(e *malformedError) bool { return e.object == kube.ObjectKey(item) })
}

// findMalformedBinding returns why one of some bindings was decoded only in part, or nil.
func (s *Snapshot) findMalformedBinding(bindings []selection.Binding) *malformedError {
	for _, binding := range bindings {
		if err := cmp.Or(s.Bindings.findMalformed(binding), s.ClusterBindings.findMalformed(binding)); err != nil {
			return err
		}
	}
	return nil
}

// skipMalformed ends the model's steps at its logger, which a malformed object may decide.
func (m *managedModel) skipMalformed(s *Snapshot, err *malformedError) {
	result := err.result()
	result.isConclusion = true
	m.setSettings(s, selection.Model{})
	m.isMalformed, m.rules = true, []rule{always(StepLogger, result)}
}
