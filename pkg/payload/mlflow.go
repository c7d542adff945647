/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"strconv"
	"strings"
)

// mlflow decodes MLflow's scoring protocol, whose JSON may contain a bare NaN.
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

func (mlflow) decodeRequest(d Decoder, body Body, p *Payload) {
	decodeTensorFields(d, body, p, "dataframe_records", "instances", "inputs")
	if len(p.Tensors) > 0 || d.isBrief {
		return
	}
	split := parseCopy(body.Data).Get("dataframe_split")
	for _, column := range elements(split.Get("columns")) {
		if p.addTensor(column.String()) == nil {
			break
		}
	}
	for _, row := range elements(split.Get("data")) {
		for i, cell := range elements(row) {
			if i == len(p.Tensors) {
				p.addTensor(strconv.Itoa(i))
			}
			p.addCell(i, func() any { return jsonElement(cell) })
		}
	}
}

func (mlflow) decodeResponse(d Decoder, body Body, p *Payload) {
	decodeTensorFields(d, body, p, "predictions")
}
