/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudevent

import (
	"iter"
	"maps"
)

// Properties describe an attribute that the sidecar sends.
type Properties struct {
	// Kinds lists the kinds of the sidecar's events that can have the attribute. It must not be modified.
	Kinds []string
	// IsEssential means that the attribute identifies an event or tells how to read it. The value is short, and is
	// never omitted to make an event fit.
	IsEssential bool
	// FollowsSettings means that the logger's settings determine the attribute's value, or whether it can be sent at all.
	FollowsSettings bool
	// IsText means that the value is free text from a client or a model. If such a value is not safe in an HTTP header,
	// the event carries a percent-encoded copy in EncodedAttributes.
	IsText bool
	// IsMetadata means that an owner may define the attribute. All other names are reserved.
	IsMetadata bool
}

// Lookup returns the properties of an attribute. They are zero for a name that the contract does not define.
func Lookup(name string) (properties Properties, isDefined bool) {
	properties, isDefined = attributes[name]
	return properties, isDefined
}

// Attributes yields the name and the properties of each attribute, in no particular order.
func Attributes() iter.Seq2[string, Properties] {
	return maps.All(attributes)
}

var (
	requests = []string{KindRequest, KindUsage}
	failures = []string{KindFailure, KindUsage}
	outcomes = []string{KindResponse, KindFailure, KindUsage}
	both     = []string{KindRequest, KindResponse, KindFailure, KindUsage}
	all      = []string{KindRequest, KindResponse, KindFailure, KindUsage, KindReport}
	// withBodies are the kinds that can carry a body. Sampling and shedding apply only to them.
	withBodies = []string{KindRequest, KindResponse, KindFailure}
)

var attributes = map[string]Properties{
	ID:              {Kinds: all, IsEssential: true},
	Source:          {Kinds: all, IsEssential: true, FollowsSettings: true},
	Type:            {Kinds: all, IsEssential: true, FollowsSettings: true},
	Time:            {Kinds: all, IsEssential: true},
	Subject:         {Kinds: both, IsText: true},
	DataContentType: {Kinds: all},

	InferenceServiceName: {Kinds: all, IsEssential: true, FollowsSettings: true},
	Namespace:            {Kinds: all, IsEssential: true, FollowsSettings: true},
	Component:            {Kinds: all, IsEssential: true, FollowsSettings: true},
	Revision:             {Kinds: all, IsEssential: true},
	AgentInstance:        {Kinds: all, IsEssential: true},
	AgentSequence:        {Kinds: []string{KindRequest, KindResponse, KindFailure, KindReport}, IsEssential: true},
	UsageSequence:        {Kinds: []string{KindUsage}, IsEssential: true},
	Unconfirmed:          {Kinds: []string{KindUsage}, IsEssential: true},
	AgentHops:            {Kinds: both, IsEssential: true},
	AgentChain:           {Kinds: both, IsEssential: true},
	CorrelationID:        {Kinds: both, IsEssential: true},
	SampledRate:          {Kinds: withBodies, IsEssential: true},
	ShedEvents:           {Kinds: withBodies, IsEssential: true},
	Kept:                 {Kinds: withBodies, IsEssential: true},
	Unpaired:             {Kinds: withBodies, IsEssential: true, FollowsSettings: true},
	Unsplit:              {Kinds: both, IsEssential: true},
	EncodedAttributes:    {Kinds: all},
	OmittedAttributes:    {Kinds: both},

	HTTPMethod:        {Kinds: requests},
	URLQuery:          {Kinds: requests},
	URLQueryPartial:   {Kinds: requests, IsEssential: true},
	RequestID:         {Kinds: both},
	ClientRequestID:   {Kinds: both},
	TraceParent:       {Kinds: both},
	ClientTraceParent: {Kinds: both},
	DerivedFrom:       {Kinds: both},
	UserID:            {Kinds: both, FollowsSettings: true, IsMetadata: true},
	SessionID:         {Kinds: both, FollowsSettings: true, IsMetadata: true},
	ThreadID:          {Kinds: both, FollowsSettings: true, IsMetadata: true},
	ParentThreadID:    {Kinds: both, FollowsSettings: true, IsMetadata: true},
	BodyAttributes:    {Kinds: both, IsEssential: true, FollowsSettings: true},
	BodyUserID:        {Kinds: requests, FollowsSettings: true, IsText: true},
	BodySessionID:     {Kinds: requests, FollowsSettings: true, IsText: true},

	StatusCode: {Kinds: outcomes, IsEssential: true},
	GRPCStatus: {Kinds: outcomes},
	DurationMS: {Kinds: outcomes, IsEssential: true},
	EndedBy:    {Kinds: failures, IsEssential: true},
	Cancelled:  {Kinds: failures, IsEssential: true},
	Tokens:     {Kinds: []string{KindUsage}, IsEssential: true},
	Auxiliary:  {Kinds: []string{KindUsage}, IsEssential: true},

	Omitted:            {Kinds: withBodies, IsEssential: true},
	Partial:            {Kinds: []string{KindFailure}, IsEssential: true},
	BodyBytes:          {Kinds: withBodies, IsEssential: true},
	Redacted:           {Kinds: both, IsEssential: true},
	Pseudonyms:         {Kinds: both, IsEssential: true},
	EmptyBody:          {Kinds: withBodies, IsEssential: true},
	Merged:             {Kinds: []string{KindResponse}, IsEssential: true},
	InferenceHeaderLen: {Kinds: withBodies, IsEssential: true},

	GenAIOperation:        {Kinds: both},
	GenAIRequestModel:     {Kinds: requests, IsText: true},
	GenAIResponseModel:    {Kinds: outcomes, IsText: true},
	GenAIResponseID:       {Kinds: outcomes, IsText: true},
	GenAIInputTokens:      {Kinds: outcomes},
	GenAICachedTokens:     {Kinds: outcomes},
	GenAICacheWriteTokens: {Kinds: outcomes},
	GenAIOutputTokens:     {Kinds: outcomes},
	GenAIReasoningTokens:  {Kinds: outcomes},
	GenAIFinishReasons:    {Kinds: outcomes, IsText: true},
	GenAIFirstChunkMS:     {Kinds: outcomes},
	GenAIFirstTokenMS:     {Kinds: outcomes},
	GenAIErrorType:        {Kinds: outcomes, IsText: true},
	GenAITool:             {Kinds: both, IsText: true},
	MCPMethod:             {Kinds: both, IsText: true},

	RecordedTime:      {Kinds: withBodies, IsEssential: true, FollowsSettings: true},
	KServeMetadata:    {Kinds: withBodies, FollowsSettings: true},
	KServeAnnotations: {Kinds: withBodies, FollowsSettings: true},
}
