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

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// kserveArgs returns the arguments that KServe 0.17 passes for a predictor with a logger. overrides are pairs of a flag
// and a value, each of which replaces the default value or adds the flag.
func kserveArgs(overrides ...string) []string {
	args := []string{
		"--log-url", "http://broker-ingress.knative-eventing.svc.cluster.local/{namespace}/default",
		"--source-uri", "",
		"--log-mode", "all",
		"--inference-service", "iris",
		"--namespace", "ml",
		"--endpoint", "",
		"--component", "predictor",
		"--logger-tls-skip-verify", "false",
		"--component-port", "8080",
	}
	for override := range slices.Chunk(overrides, 2) {
		if i := slices.Index(args, override[0]); i >= 0 {
			args[i+1] = override[1]
		} else {
			args = slices.Concat(override, args)
		}
	}
	return args
}

// formatConfig prints the fields under test on one line. The last three are the metadata, headers and annotations.
func formatConfig(config agentconfig.Config) string {
	settings := config.Settings
	return fmt.Sprintf("target=%s listen=%s:%d %s %s %s %s mode=%s sink=%s profile=%s skipVerify=%t %v %v %v",
		config.Target, config.Listen, config.Port,
		settings.Service, settings.InferenceService, settings.Namespace, settings.Component,
		settings.Mode, settings.Sink.URL, settings.Profile, settings.Sink.SkipVerify,
		settings.Metadata, headersOf(settings), settings.Annotations)
}

func TestParseKServeArguments(t *testing.T) {
	tests := map[string]struct {
		args []string
		// wantConfig is a substring of the output of formatConfig.
		wantConfig string
		// wantProblem is a substring of the problems. If it is empty, there must be none.
		wantProblem string
	}{
		"model port": {
			args:       kserveArgs("--component-port", "8085"),
			wantConfig: "target=http://127.0.0.1:8085",
		},
		"listens on all interfaces": {
			args:       kserveArgs(),
			wantConfig: "listen=:9081",
		},
		"namespace placeholder in URL": {
			args:       kserveArgs(),
			wantConfig: "sink=http://broker-ingress.knative-eventing.svc.cluster.local/ml/default ",
		},
		"service identity": {
			args:       kserveArgs(),
			wantConfig: "iris-predictor iris ml predictor",
		},
		"default profile": {
			args:       kserveArgs(),
			wantConfig: "profile=kserve",
		},
		"sidenote profile": {
			args:       kserveArgs("--log-url", "http://table.{namespace}#sidenote"),
			wantConfig: "sink=http://table.ml profile=sidenote",
		},
		"kserve profile": {
			args:       kserveArgs("--log-url", "http://old.ml#kserve"),
			wantConfig: "sink=http://old.ml profile=kserve",
		},
		"unknown profile": {
			args:        kserveArgs("--log-url", "http://old.ml#other"),
			wantConfig:  "sink=http://old.ml profile=kserve",
			wantProblem: "log-url",
		},
		"TLS verification enabled": {
			args:       kserveArgs(),
			wantConfig: "skipVerify=false",
		},
		"TLS verification skipped": {
			args:       kserveArgs("--logger-tls-skip-verify", "true"),
			wantConfig: "skipVerify=true",
		},
		"annotations": {
			args:       kserveArgs("--metadata-annotations", "team=risk,example.com/Owner=ml-ops"),
			wantConfig: "map[owner:ml-ops team:risk]",
		},
		"annotation value with commas, quotes and equals signs": {
			args:       kserveArgs("--metadata-annotations", `note=a, "b",c,x y=z,team=risk`),
			wantConfig: `map[note:a, "b",c,x y=z team:risk]`,
		},
		"denied annotation key": {
			args:        kserveArgs("--metadata-annotations", "api-token=x,team=risk"),
			wantConfig:  "map[team:risk]",
			wantProblem: "metadata-annotations",
		},
		"denied annotation value": {
			args:        kserveArgs("--metadata-annotations", "note=Bearer 0123456789abcdefghij,team=risk"),
			wantConfig:  "map[team:risk] map[] map[team:risk]",
			wantProblem: "metadata-annotations",
		},
		"credential header": {
			args:        kserveArgs("--metadata-headers", "x-tenant,Authorization"),
			wantConfig:  "map[xtenant:X-Tenant]",
			wantProblem: "metadata-headers",
		},
		"header without an attribute name": {
			args:       kserveArgs("--metadata-headers", "x-tenant,Correlation-Id"),
			wantConfig: "map[xtenant:X-Tenant]",
		},
		"header without an attribute name in the sidenote profile": {
			args:        kserveArgs("--metadata-headers", "Correlation-Id", "--log-url", "http://table#sidenote"),
			wantProblem: "Correlation-Id",
		},
		"bucket URL": {
			args:        kserveArgs("--log-url", "s3://bucket"),
			wantConfig:  "sink= ",
			wantProblem: "log-url",
		},
		"reserved attribute name": {
			args:        kserveArgs("--metadata-annotations", "example.com/id=7,team=risk"),
			wantConfig:  "map[team:risk]",
			wantProblem: "metadata-annotations",
		},
		"duplicate header": {
			args:        kserveArgs("--metadata-headers", "x-tenant,X-Tenant"),
			wantConfig:  "map[xtenant:X-Tenant]",
			wantProblem: "metadata-headers",
		},
		"unknown mode": {
			args:        kserveArgs("--log-mode", "some"),
			wantConfig:  "mode=all",
			wantProblem: "log-mode",
		},
		"unknown flag": {
			args:        append(kserveArgs(), "--log-in-color=true"),
			wantConfig:  "mode=all sink=http://broker-ingress",
			wantProblem: "unknown flag --log-in-color is ignored",
		},
		"optional flags that need no warning": {
			args:       kserveArgs("--port", "9000", "--logger-ca-cert-file", "ca.crt", "--log-batch-size", "1"),
			wantConfig: "listen=:9000",
		},
		"flags after KServe 0.21": {
			args:       append(kserveArgs(), "--log-all-responses=false", "--log-work-queue-size", "100"),
			wantConfig: "mode=all",
		},
		"unsupported batcher": {
			args:        append([]string{"--enable-batcher", "--max-batchsize", "32"}, kserveArgs()...),
			wantConfig:  "target=http://127.0.0.1:8080",
			wantProblem: "enable-batcher",
		},
		"unsupported puller": {
			args:        append([]string{"--enable-puller", "--config-dir", "/mnt"}, kserveArgs()...),
			wantConfig:  "target=http://127.0.0.1:8080",
			wantProblem: "enable-puller",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			config, problems := loggerspec.ParseArguments(test.args)

			if got := formatConfig(config); !strings.Contains(got, test.wantConfig) {
				t.Errorf("got config %q, want it to contain %q", got, test.wantConfig)
			}

			messages := fmt.Sprint(problems)
			if test.wantProblem == "" && len(problems) > 0 {
				t.Errorf("got problems %s, want none", messages)
			}
			if !strings.Contains(messages, test.wantProblem) {
				t.Errorf("got problems %s, want one about %q", messages, test.wantProblem)
			}
			if strings.Contains(messages, "config-logger") || strings.Contains(messages, "{attribute") {
				t.Errorf("got problems %s, want no mention of a ConfigMap or field that KServe lacks", messages)
			}
		})
	}
}
