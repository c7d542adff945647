/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import "strings"

// mlflow recognises MLflow's scoring protocol. Package rows reads its values.
type mlflow struct {
	baseProtocol
}

var mlflowTraits = traits{name: ProtocolMLflow, family: FamilyPredictive}

func (mlflow) traits() *traits { return &mlflowTraits }

// matchRequest has the path too, because SageMaker containers serve any protocol at /invocations.
func (mlflow) matchRequest(request Request) (Operation, bool) {
	isDataFrame := strings.HasPrefix(firstKey(request.Body.Data), "dataframe_")
	return OperationNone, isDataFrame || strings.HasSuffix(request.Path, "/invocations")
}
