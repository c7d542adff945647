/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/secretname"
)

// credentialHolders are the fields that may contain a credential without having the name of one. Each pattern of
// credentials needs one of its names here.
var credentialHolders = []string{
	"auth", "authentication", "authorization", "headers", "transport", "client_secret", "domain_secrets",
	"apiKeyString", "credential_values", "vertex_credentials",
	"pushNotificationConfig", "taskPushNotificationConfig", "configs", "taskId", "task_id",
}

// mayHaveCredential is the only pass over a body without credentials, so it parses nothing. It finds the names of
// fields by their colons, at the speed of IndexByte.
func mayHaveCredential(text string) bool {
	for colon := 0; ; colon++ {
		distance := strings.IndexByte(text[colon:], ':')
		if distance < 0 {
			return false
		}
		colon += distance
		end := colon - 1
		for end > 0 && text[end] <= ' ' {
			end--
		}
		if end <= 0 || text[end] != '"' || text[end-1] == '\\' {
			// The colon is within a string. Skip the others before the next quote, of which a log has many.
			distance = strings.IndexByte(text[colon:], '"')
			if distance < 0 {
				return false
			}
			colon += distance
			continue
		}
		if !mayEndInCredentialName(text[:end]) {
			continue
		}
		name := text[strings.LastIndexByte(text[:end], '"')+1 : end]
		// Only a string is a secret, so a property "password" in the schema of a tool needs no closer look.
		isSecret := isSecretName("headers", name) && strings.HasPrefix(strings.TrimLeft(text[colon+1:], " \t\r\n"), `"`)
		if isSecret || hasEscapedASCII(name) || slices.Contains(credentialHolders, name) {
			return true
		}
	}
}

// mayEndInCredentialName rules out most names by their last three letters, because a batch of records has thousands.
func mayEndInCredentialName(text string) bool {
	if len(text) < len(`"auth`) {
		return false
	}
	a, b, c := text[len(text)-3], text[len(text)-2], text[len(text)-1]
	// Another character than a letter may be a separator or a part of an escape.
	if !isASCIILetter(a) || !isASCIILetter(b) || !isASCIILetter(c) {
		return true
	}
	// The last digit of an escape can be a letter, as in \u006b.
	endsEscape := len(text) >= 8 && text[len(text)-8] == '\\'
	return endsEscape || credentialEndings[c%32][b%32]&(1<<(a%32)) != 0
}

// credentialEndings is the set of the last three letters of the names, in any case.
var credentialEndings = func() (set [32][32]uint32) {
	for _, name := range slices.Concat(credentialHolders, secretname.Suffixes()) {
		a, b, c := name[len(name)-3], name[len(name)-2], name[len(name)-1]
		set[c%32][b%32] |= 1 << (a % 32)
	}
	return set
}()

func isASCIILetter(c byte) bool {
	return (c|0x20)-'a' < 26
}
