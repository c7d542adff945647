/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
)

// ProtocolCSV is a table in CSV.
const ProtocolCSV Protocol = "csv"

// csvTable recognises a table in CSV. Package rows reads its values.
type csvTable struct {
	baseProtocol
}

func (csvTable) name() Protocol { return ProtocolCSV }
func (csvTable) family() Family { return FamilyPredictive }

func (csvTable) describe() traits {
	return traits{credentials: noCredentials}
}

func (csvTable) matchRequest(request Request) bool {
	return request.Body.Kind() == bodyparse.CSV
}
