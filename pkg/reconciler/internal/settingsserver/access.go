/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package settingsserver

import (
	"context"
	"crypto/subtle"
	"net/http"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inject/settingsroot"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// keyedState begins the state in the ETag of real settings, which only a poll with a key gets.
const keyedState = "keyed-"

// Respond is Answer for a poll that shows the key of its namespace. A wrong key gets 401, or 503 if the root key is
// unknown.
//
// Any pod can poll without a key, and gets the same answer for every name: logging is off. An error would leave the
// sidecars from before 0.3, which have no key, logging by settings that no later ban could change.
func (s *Server) Respond(ctx context.Context, poll agentconfig.Poll, key string) (int, agentconfig.SignedSettings) {
	namespace, _, _ := strings.Cut(poll.Service, "/")
	want := settingsroot.FromContext(s.ConfigStore.ToContext(ctx)).PollKey(namespace)
	switch {
	case key == "" && strings.HasPrefix(poll.ETag, `"`+keyedState):
		// Something has dropped the key. It cannot also drop the ETag, which the signature covers.
		return http.StatusUnauthorized, agentconfig.SignedSettings{}
	case key == "" && poll.ETag == agentconfig.KeylessETag:
		return http.StatusNotModified, agentconfig.SignedSettings{ETag: poll.ETag}
	case key == "":
		return s.sign(ctx, poll, agentconfig.KeylessETag, agentconfig.Settings{Off: true}.Marshal())
	case want == "":
		return http.StatusServiceUnavailable, agentconfig.SignedSettings{}
	case subtle.ConstantTimeCompare([]byte(key), []byte(want)) != 1:
		return http.StatusUnauthorized, agentconfig.SignedSettings{}
	}
	return s.Answer(ctx, poll)
}

// pollKey returns the key in an Authorization header, or an empty string. An agent's HTTP client takes the key from the
// password of its settings URL.
func pollKey(authorization string) string {
	request := http.Request{Header: http.Header{"Authorization": {authorization}}}
	_, key, _ := request.BasicAuth()
	return key
}
