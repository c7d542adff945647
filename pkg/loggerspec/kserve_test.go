/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerspec_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/loggerspec"
)

// injected are the arguments as KServe 0.17 writes them for a predictor with a logger.
func injected(changes ...string) []string {
	arguments := []string{
		"--log-url", "http://broker-ingress.knative-eventing.svc.cluster.local/{namespace}/default",
		"--source-uri", "", "--log-mode", "all", "--inference-service", "iris", "--namespace", "ml",
		"--endpoint", "", "--component", "predictor", "--logger-tls-skip-verify", "false", "--component-port", "8080",
	}
	for i := 0; i < len(changes); i += 2 {
		if at := slices.Index(arguments, changes[i]); at >= 0 {
			arguments[at+1] = changes[i+1]
		} else {
			arguments = append(changes[i:i+2:i+2], arguments...)
		}
	}
	return arguments
}

func TestArgumentsOfKServe(t *testing.T) {
	const annotations, headers = "--metadata-annotations", "--metadata-headers"
	for name, test := range map[string]struct {
		arguments []string
		// want is a part of the configuration, and problem of the only problem.
		want, problem string
	}{
		"the model's port":                {injected("--component-port", "8085"), "target=http://127.0.0.1:8085", ""},
		"every address of the pod":        {injected(), "listen=:9081", ""},
		"a namespace in the URL":          {injected(), "sink=http://broker-ingress.knative-eventing.svc.cluster.local/ml/default ", ""},
		"the names":                       {injected(), "iris-predictor iris ml predictor", ""},
		"Sidenote's events":               {injected(), "profile=sidenote", ""},
		"KServe's events":                 {injected("--log-url", "http://old.ml#kserve"), "sink=http://old.ml profile=kserve", ""},
		"an unknown profile":              {injected("--log-url", "http://old.ml#other"), "sink=http://old.ml profile=sidenote", "log-url"},
		"false":                           {injected(), "skip=false", ""},
		"true":                            {injected("--logger-tls-skip-verify", "true"), "skip=true", ""},
		"annotations":                     {injected(annotations, "team=risk,example.com/Owner=ml-ops"), "map[owner:ml-ops team:risk]", ""},
		"commas, quotes and equals signs": {injected(annotations, `note=a, "b",c,x y=z,team=risk`), `map[note:a, "b",c,x y=z team:risk]`, ""},
		"a secret among annotations":      {injected(annotations, "api-token=x,team=risk"), "map[team:risk]", "metadata-annotations"},
		"a secret as a value":             {injected(annotations, "note=Bearer 0123456789abcdefghij,team=risk"), "map[team:risk] map[] map[team:risk]", "metadata-annotations"},
		"headers":                         {injected(headers, "x-tenant,Authorization"), "map[xtenant:X-Tenant]", "metadata-headers"},
		"a bucket":                        {injected("--log-url", "s3://bucket"), "sink= ", "log-url"},
		"a name that events have":         {injected(annotations, "example.com/id=7,team=risk"), "map[team:risk]", "metadata-annotations"},
		"two of one name":                 {injected(headers, "x-tenant,X-Tenant"), "map[xtenant:X-Tenant]", "metadata-headers"},
		"an unknown mode":                 {injected("--log-mode", "some"), "mode=all", "log-mode"},
		"the batcher":                     {append([]string{"--enable-batcher", "--max-batchsize", "32"}, injected()...), "target=http://127.0.0.1:8080", "enable-batcher"},
		"the puller":                      {append([]string{"--enable-puller", "--config-dir", "/mnt"}, injected()...), "target=http://127.0.0.1:8080", "enable-puller"},
	} {
		t.Run(name, func(t *testing.T) {
			c, problems := loggerspec.ParseArguments(test.arguments)
			s := c.Settings
			got := fmt.Sprintf("target=%s listen=%s:%d %s %s %s %s mode=%s sink=%s profile=%s skip=%t %v %v %v",
				c.Target, c.Listen, c.Port, s.Service, s.InferenceService, s.Namespace, s.Component, s.Mode, s.Sink.URL, s.Profile, s.Sink.SkipVerify, s.Metadata, s.Headers, s.Annotations)
			if !strings.Contains(got, test.want) {
				t.Errorf("%s\nwant %s", got, test.want)
			}
			if text := fmt.Sprint(problems); (len(problems) > 0) != (test.problem != "") || !strings.Contains(text, test.problem) {
				t.Errorf("problems %v, want one of %q", problems, test.problem)
			} else if strings.Contains(text, "config-logger") || strings.Contains(text, "{attribute") {
				t.Errorf("KServe has nothing of what is named here: %v", problems)
			}
		})
	}
}
