/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
)

// maxAttempts is how often the controller writes the same template. Each time creates a Revision, and so does the
// client that undoes it.
const maxAttempts = 3

// RecordRolloutAttempt counts, in an annotation of the Knative Service that is about to be written, how often the controller has
// written this template. Each object that asks for a template has its own count: by is its UID.
func RecordRolloutAttempt(next *servingv1.Service, by types.UID) {
	number, template := attemptsOf(next, &next.Spec.Template, by), digestOf(&next.Spec.Template, by)
	metav1.SetMetaDataAnnotation(&next.ObjectMeta, bindings.AttemptsAnnotationKey, fmt.Sprintf("%d %s", number+1, template))
}

// IsRolledOut reports whether the controller wrote the template of a Knative Service for an object, and its owner has
// changed nothing since.
func IsRolledOut(service *servingv1.Service, by types.UID) bool {
	return HasAgent(&service.Spec.Template) && attemptsOf(service, &service.Spec.Template, by) > 0
}

// CheckRevertLoop returns an error if another client has reverted a template three times. It names the client and the remedy.
func CheckRevertLoop(service *servingv1.Service, next *Template, by types.UID) error {
	if attemptsOf(service, next, by) < maxAttempts {
		return nil
	}
	var last metav1.Time
	other := "another client"
	for _, entry := range service.ManagedFields {
		if entry.Subresource == "" && entry.Time != nil && last.Before(entry.Time) {
			last, other = *entry.Time, fmt.Sprintf("the client %q", entry.Manager)
		}
	}
	return fmt.Errorf("%s has reverted the template %d times: configure it to ignore the Knative Service %s, then remove the annotation %s from that",
		other, maxAttempts, service.Name, bindings.AttemptsAnnotationKey)
}

// attemptsOf returns how often the controller has written a template.
func attemptsOf(service *servingv1.Service, template *Template, by types.UID) int {
	number, digest, _ := strings.Cut(service.Annotations[bindings.AttemptsAnnotationKey], " ")
	if digest != digestOf(template, by) {
		return 0
	}
	attempts, _ := strconv.Atoi(number)
	return attempts
}

// digestOf identifies a template, by its record, and the object that asks for it.
func digestOf(template *Template, by types.UID) string {
	sum := sha256.Sum256([]byte(string(by) + template.Annotations[bindings.RecordAnnotationKey]))
	return hex.EncodeToString(sum[:8])
}
