/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package webhook

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	admissionv1 "k8s.io/api/admission/v1"
	"knative.dev/pkg/controller"
	"knative.dev/pkg/reconciler"
	"knative.dev/pkg/webhook"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// maxWarningRunes is the API server's limit on all warnings of a response. Beyond it, the server cuts each warning to
// 256 characters, and drops the rest without a sign.
const maxWarningRunes = 4096

// admissionReconciler has every interface that Knative looks for in its validating webhook.
type admissionReconciler interface {
	controller.Reconciler
	reconciler.LeaderAware
	webhook.AdmissionController
	webhook.StatelessAdmissionController
}

// warningLimiter applies limitWarnings after Knative's webhook, which sorts warnings alphabetically.
type warningLimiter struct{ admissionReconciler }

// Admit implements webhook.AdmissionController.
func (l warningLimiter) Admit(ctx context.Context, request *admissionv1.AdmissionRequest) *admissionv1.AdmissionResponse {
	response := l.admissionReconciler.Admit(ctx, request)
	response.Warnings = limitWarnings(response.Warnings)
	return response
}

// limitWarnings returns the most important warnings that fit the API server's limit, and says how many are left out.
func limitWarnings(warnings []string) (kept []string) {
	// Of the things that end, the alphabet has logging and the restrictions before "the attribute" and "the sink".
	prefixes := []string{uncheckedWarning, endsWarning, ""}
	rank := func(warning string) int {
		return slices.IndexFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(warning, prefix) })
	}
	slices.SortStableFunc(warnings, func(a, b string) int { return rank(a) - rank(b) })

	room := maxWarningRunes
	for i, warning := range warnings {
		warning = strutil.TruncateRunes(warning, maxWarningRunes/2)
		room -= utf8.RuneCountInString(warning)
		if isLast := i == len(warnings)-1; room < 0 || (!isLast && room < len(describeOmitted(len(warnings)))) {
			return append(kept, describeOmitted(len(warnings)-i))
		}
		kept = append(kept, warning)
	}
	return kept
}

func describeOmitted(count int) string {
	return fmt.Sprintf("left out %s; to see every change of a binding, run sidenote list -f FILE",
		strutil.Count(count, "more warning"))
}
