/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// ProtocolMLflow is MLflow's scoring protocol.
const ProtocolMLflow Protocol = "mlflow"

// mlflow recognises MLflow's scoring protocol. Package rows reads its values.
type mlflow struct {
	baseProtocol
}

func (mlflow) name() Protocol { return ProtocolMLflow }
func (mlflow) family() Family { return FamilyPredictive }

func (mlflow) describe() traits {
	return traits{credentials: noCredentials}
}

// matchRequest tests the path here, not in matchPath, because SageMaker serves any protocol at /invocations.
func (mlflow) matchRequest(request Request) bool {
	isDataFrame := strings.HasPrefix(jsonview.FirstKey(request.Body.Data), "dataframe_")
	return isDataFrame || strings.HasSuffix(request.Path, "/invocations")
}
