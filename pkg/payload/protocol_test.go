/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestEachProtocolHasTestData(t *testing.T) {
	for _, p := range protocols {
		if _, err := os.Stat(filepath.Join("testdata", string(p.name()), "bodies.txt")); err != nil {
			t.Error(err)
		}
	}
}

// TestProtocolsAgreeOnSharedNames keeps a new decoder from changing how the others read a name.
func TestProtocolsAgreeOnSharedNames(t *testing.T) {
	checkAgreement(t, protocols, protocol.partLists)
	checkAgreement(t, llmProtocols, llmProtocol.settingAliases)
	checkAgreement(t, chatProtocols, chatProtocol.contentTypes)
	checkAgreement(t, chatProtocols, chatProtocol.hiddenInputs)
}

func checkAgreement[P protocol, V any](t *testing.T, list []P, entries func(P) map[string]V) {
	t.Helper()
	merged := mergeMaps(list, entries)
	for _, p := range list {
		for name, value := range entries(p) {
			if fmt.Sprint(value) != fmt.Sprint(merged[name]) {
				t.Errorf("%q means something else in %s than in a later protocol", name, p.name())
			}
		}
	}
}
