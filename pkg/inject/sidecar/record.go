/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"encoding/json"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
)

// InjectionRecord holds the inputs of an injection. It is stored as JSON in the template annotation
// bindings.RecordAnnotationKey, so each Revision has its own.
//
// To detect a change by the user, compare an incoming template with the record's Template. The stored template is not
// suitable, because Knative Serving or another mutating webhook may have modified it.
type InjectionRecord struct {
	// Template is the user's template before injection.
	Template Template `json:"template"`
	// Agent describes the injected agent. It is nil if none was injected.
	Agent *ContainerOptions `json:"agent,omitempty"`
}

// ContainerOptions are the properties of an agent that can only change with a new Revision. Running agents pick up
// everything else through their dynamic settings.
type ContainerOptions struct {
	// InQueueProxy is true if the agent runs inside queue-proxy and has no container of its own.
	InQueueProxy bool `json:"inQueueProxy,omitempty"`
	// Image is the image of the agent container.
	Image string `json:"image,omitempty"`
	// SettingsVersion is the agentconfig.SettingsVersion that the agent has at least. It is 0 if that is unknown.
	SettingsVersion int `json:"settingsVersion,omitempty"`
	// LacksKey is true if the agent polls without a key. GetInjectionRecord reads it from the agent's arguments.
	LacksKey bool `json:"-"`
	// SettingsRoot is the public key with which the agent verifies its dynamic settings.
	SettingsRoot string `json:"settingsRoot,omitempty"`
	// Audience is the OIDC audience of the service account token for the sink. Empty means no token.
	Audience string `json:"audience,omitempty"`
	// DeadLetterAudience is the OIDC audience of the token for the dead-letter sink. Empty means no token.
	DeadLetterAudience string `json:"deadLetterAudience,omitempty"`
	// MountsPseudonymKey is true if the Secret with the key for pseudonyms is mounted. It need not exist.
	MountsPseudonymKey bool `json:"mountsPseudonymKey,omitempty"`
	// MultiContainerProbing is true if Knative Serving's multi-container-probing feature is enabled, which lets the
	// model container keep its probes after injection.
	MultiContainerProbing bool `json:"multiContainerProbing,omitempty"`
	// Resources is the logger's resources field.
	Resources *corev1.ResourceRequirements `json:"resources,omitempty"`
	// Spool is the logger's spool field.
	Spool *v1beta1.SpoolSpec `json:"spool,omitempty"`
}

// SameUserOptions reports whether the options that the user controls, Resources and Spool, are equal. Changing either
// requires a new Revision.
func (c *ContainerOptions) SameUserOptions(other *ContainerOptions) bool {
	return equality.Semantic.DeepEqual(c.Resources, other.Resources) &&
		equality.Semantic.DeepEqual(c.Spool, other.Spool)
}

// GetInjectionRecord returns the injection record of a template. It returns nil if the record is missing or invalid,
// or if it describes an agent that the template no longer has.
func GetInjectionRecord(template *Template) *InjectionRecord {
	record := parseRecord(template)
	if record == nil || record.Agent == nil {
		return record
	}

	agentPresent := findAgentContainer(template) != nil
	if record.Agent.InQueueProxy {
		agentPresent = hasQueueProxyAgent(template)
	}
	if !agentPresent {
		return nil
	}
	record.Agent.LacksKey = LacksKey(template)
	return record
}

// TrustsRoot reports whether the agent of a template was injected with the given root key. It does not decode the
// record, so it is cheap enough to call for every Knative Service in a cluster.
func TrustsRoot(template *Template, publicKey string) bool {
	return strings.Contains(recordAnnotation(template), `"settingsRoot":"`+publicKey+`"`)
}

// RecordedAgent returns the agent in the injection record of a template, or nil if the template has none. It decodes only
// that last field of the record, so it is cheap enough to call for every Knative Service in a cluster.
func RecordedAgent(template *Template) *ContainerOptions {
	const key = `,"agent":`
	record := recordAnnotation(template)
	start := strings.LastIndex(record, key+"{")
	if start < 0 || !HasAgent(template) {
		return nil
	}
	var agent ContainerOptions
	if err := json.NewDecoder(strings.NewReader(record[start+len(key):])).Decode(&agent); err != nil {
		return nil
	}
	return &agent
}

func (r InjectionRecord) marshal() string {
	recordJSON, err := json.Marshal(r)
	if err != nil {
		panic(fmt.Errorf("marshal injection record: %w", err)) // Kubernetes API types always marshal.
	}
	return string(recordJSON)
}

// parseRecord decodes the record annotation. It returns nil if the annotation is missing or invalid.
func parseRecord(template *Template) *InjectionRecord {
	record := new(InjectionRecord)
	if err := json.Unmarshal([]byte(recordAnnotation(template)), record); err != nil {
		return nil
	}
	// Any client can write the annotation, so check that it has a serving container, which the rest of the package
	// relies on.
	if model, _ := ServingContainer(record.Template.Spec.Containers); model == nil {
		return nil
	}
	return record
}

func recordAnnotation(template *Template) string {
	return template.Annotations[bindings.RecordAnnotationKey]
}
