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
	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
)

// maxRolloutAttempts limits how often the controller writes the same template when another client keeps reverting it.
// Each write and each revert creates a Revision.
const maxRolloutAttempts = 3

// RecordRolloutAttempt increments the attempt count on a Knative Service that the controller is about to write.
// requester is the UID of the binding or InferenceService that requested the template.
//
// The annotation bindings.AttemptsAnnotationKey has the format "<count> <digest>". The digest covers the template and
// the requester, so the count restarts when either changes.
func RecordRolloutAttempt(service *servingv1.Service, requester types.UID) {
	template := &service.Spec.Template
	attempts := rolloutAttempts(service, template, requester) + 1
	value := fmt.Sprintf("%d %s", attempts, rolloutDigest(template, requester))
	metav1.SetMetaDataAnnotation(&service.ObjectMeta, bindings.AttemptsAnnotationKey, value)
}

// WasInjectedByController reports whether the controller injected the agent into the Knative Service on behalf of
// requester, and the user has not changed the template since.
func WasInjectedByController(service *servingv1.Service, requester types.UID) bool {
	template := &service.Spec.Template
	return HasAgent(template) && rolloutAttempts(service, template, requester) > 0
}

// CheckRevertLoop returns an error if the controller has already written the desired template three times on behalf
// of requester, which means that another client keeps reverting it. The error names that client and the remedy.
func CheckRevertLoop(service *servingv1.Service, desired *Template, requester types.UID) error {
	if rolloutAttempts(service, desired, requester) < maxRolloutAttempts {
		return nil
	}
	return fixable.Errorf("%s has reverted the template %d times", describeLastWriter(service), maxRolloutAttempts).
		WithRemedy("configure it to ignore the Knative Service %s, then remove the annotation %s from the Service",
			service.Name, bindings.AttemptsAnnotationKey)
}

// describeLastWriter names the field manager that most recently wrote the Knative Service, ignoring subresources.
func describeLastWriter(service *servingv1.Service) string {
	writer := "another client"
	var lastWrite metav1.Time
	for _, entry := range service.ManagedFields {
		if entry.Subresource == "" && entry.Time != nil && lastWrite.Before(entry.Time) {
			lastWrite = *entry.Time
			writer = fmt.Sprintf("the client %q", entry.Manager)
		}
	}
	return writer
}

// rolloutAttempts returns how often the controller has written template on behalf of requester.
func rolloutAttempts(service *servingv1.Service, template *Template, requester types.UID) int {
	count, digest, _ := strings.Cut(service.Annotations[bindings.AttemptsAnnotationKey], " ")
	if digest != rolloutDigest(template, requester) {
		return 0
	}
	attempts, _ := strconv.Atoi(count) // A malformed count restarts at zero.
	return attempts
}

// rolloutDigest identifies a template, by its injection record, together with its requester.
func rolloutDigest(template *Template, requester types.UID) string {
	hash := sha256.Sum256([]byte(string(requester) + recordAnnotation(template)))
	return hex.EncodeToString(hash[:8])
}
