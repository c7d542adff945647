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

func TestEachProtocolStatesItsTraits(t *testing.T) {
	for name, stated := range traitsByProtocol {
		if stated.credentials == nil {
			t.Errorf("%s: set credentials to the API's secret fields, or to noCredentials", name)
		}
		// Go does not order the initialization of variables by what the methods of an interface read.
		if fmt.Sprint(*stated) != fmt.Sprint(name.implementation().describe()) {
			t.Errorf("%s: describe reads a variable that is initialized after traitsByProtocol", name)
		}
	}
}

// TestProtocolsAgreeOnSharedNames keeps a new decoder from changing how the others read a name.
func TestProtocolsAgreeOnSharedNames(t *testing.T) {
	checkAgreement(t, func(t *traits) map[string]partListReader { return t.partLists })
	checkAgreement(t, func(t *traits) map[string]partType { return t.partTypes })
}

func checkAgreement[V any](t *testing.T, entries func(*traits) map[string]V) {
	t.Helper()
	merged := mergeMaps(entries)
	for _, p := range protocols {
		for name, value := range entries(p.name().traits()) {
			if fmt.Sprint(value) != fmt.Sprint(merged[name]) {
				t.Errorf("%q means something else in %s than in a later protocol", name, p.name())
			}
		}
	}
}
