/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture

import (
	"crypto/x509"
	"os"

	"go.uber.org/zap"
)

// caFile holds the last valid content of a file of CA certificates. It is not safe for concurrent use.
type caFile struct {
	// path is the file to read, or empty. The file may be missing, because KServe mounts it only if a CA bundle exists.
	path   string
	logger *zap.Logger

	// certs is the last content that had a PEM-encoded certificate.
	certs string
	// isFailing is true while a file that was once valid is unreadable or contains no certificate.
	isFailing bool
}

// reload reads the file and reports whether certs has changed.
func (f *caFile) reload() bool {
	if f.path == "" {
		return false
	}

	content, err := os.ReadFile(f.path)
	if err == nil && string(content) == f.certs {
		f.isFailing = false
		return false
	}
	if err == nil && x509.NewCertPool().AppendCertsFromPEM(content) {
		f.certs = string(content)
		f.isFailing = false
		return true
	}

	if f.certs != "" && !f.isFailing {
		f.logger.Warn("found no certificate in the CA file; keeping the last valid ones",
			zap.String("path", f.path), zap.Error(err))
		f.isFailing = true
	}
	return false
}
