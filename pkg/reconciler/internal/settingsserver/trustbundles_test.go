/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package settingsserver

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestBundleHasTextAndBinaryEntries(t *testing.T) {
	var certs strings.Builder
	appendBundle(t.Context(), &certs, &corev1.ConfigMap{
		Data:       map[string]string{"b.pem": pemCertificateHeader + "b"},
		BinaryData: map[string][]byte{"a.pem": []byte(pemCertificateHeader + "a"), "c.jks": {0xfe, 0xed}},
	})
	if want := pemCertificateHeader + "a\n" + pemCertificateHeader + "b\n"; certs.String() != want {
		t.Errorf("got %q, want %q", certs.String(), want)
	}
}
