/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"strings"

	"github.com/tidwall/gjson"
)

// ProtocolKServeForecast is KServe's API for time series.
const ProtocolKServeForecast Protocol = "kserve-forecast"

const (
	forecastPath       = "/v1/timeseries/forecast"
	forecastOutputType = "time_series_forecast"
)

// kserveForecast decodes the API in KServe's python/kserve/kserve/protocol/rest/timeseries. It has the model, the usage
// and the errors of OpenAI's API. Package rows reads its values.
type kserveForecast struct {
	openAIEmbeddings
}

func (kserveForecast) name() Protocol { return ProtocolKServeForecast }

func (kserveForecast) describe() traits {
	return traits{
		inferencePaths: []string{forecastPath},
		credentials:    noCredentials,
		structure:      []string{"outputs.*.type"},
		volatileFields: []string{"outputs.*.id"},
	}
}

func (kserveForecast) matchPath(path string) (Operation, bool) {
	return OperationNone, strings.HasSuffix(path, forecastPath)
}

func (kserveForecast) matchResponse(frame gjson.Result) bool {
	return frame.Get("outputs.0.type").Str == forecastOutputType
}
