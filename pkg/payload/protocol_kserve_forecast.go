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

// kserveForecast decodes KServe's forecasting API (python/kserve/kserve/protocol/rest/timeseries). The model name,
// token usage and errors have the same form as in OpenAI's API. Package rows reads the time series.
type kserveForecast struct {
	openAIEmbeddings
}

func (kserveForecast) name() Protocol { return ProtocolKServeForecast }

func (kserveForecast) describe() traits {
	return traits{
		credentials: noCredentials,
		structure:   []string{"outputs.*.type"},
	}
}

func (kserveForecast) matchPath(path string) (Operation, bool) {
	return OperationNone, strings.HasSuffix(path, forecastPath)
}

func (kserveForecast) matchResponseShape(s shape) (Operation, bool) {
	return OperationNone, s.first("outputs").Get("type").Str == forecastOutputType
}

func (kserveForecast) matchResponse(frame gjson.Result) bool {
	return frame.Get("outputs.0.type").Str == forecastOutputType
}
