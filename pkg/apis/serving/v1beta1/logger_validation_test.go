/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// The CRDs are generated from Knative's DeliverySpec, so an upgrade of Knative can add a field to them, such as
// backoffMax in 1.24. The API server would then accept that field, and the agent would never see it.
func TestEveryDeliveryFieldIsAppliedOrRefused(t *testing.T) {
	tests := map[string]struct {
		value string // In JSON.
		// Either the value changes the agent's settings to want, or the error contains wantErr.
		want    agentconfig.Delivery
		wantErr string
	}{
		"retry":         {value: `7`, want: agentconfig.Delivery{Retry: new(7)}},
		"timeout":       {value: `"PT7S"`, want: agentconfig.Delivery{Timeout: 7 * time.Second}},
		"backoffPolicy": {value: `"linear"`, want: agentconfig.Delivery{BackoffPolicy: agentconfig.BackoffLinear}},
		"backoffDelay":  {value: `"PT7S"`, want: agentconfig.Delivery{BackoffDelay: new(7 * time.Second)}},
		"retryAfterMax": {value: `"PT7S"`, want: agentconfig.Delivery{RetryAfterMax: new(7 * time.Second)}},
		"maxInFlight":   {value: `7`, want: agentconfig.Delivery{MaxInFlight: 7}},
		"format":        {value: `"json"`, wantErr: "delivery.format is not supported"},
		// Resolve only validates the sink. The reconcilers' tests check that the agent gets its address.
		"deadLetterSink": {value: `{}`, wantErr: "logger.delivery.deadLetterSink"},
	}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[DeliverySpec]()) {
		if field.Anonymous {
			continue
		}
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		t.Run(name, func(t *testing.T) {
			test := tests[name]
			if test.wantErr == "" && test.want == (agentconfig.Delivery{}) {
				t.Fatalf("DeliverySpec.%s would be ignored: apply or refuse it in convertDelivery and "+
					"loggerspec, and add a case here", field.Name)
			}
			var logger LoggerSpec
			if err := json.Unmarshal(fmt.Appendf(nil, `{"delivery": {%q: %s}}`, name, test.value), &logger); err != nil {
				t.Fatal(err)
			}

			errs := logger.ValidateAt(t.Context(), "logger", metadata.Object{})
			if test.wantErr != "" {
				if errs == nil || !strings.Contains(errs.Error(), test.wantErr) {
					t.Errorf("ValidateAt() = %v, want an error with %q", errs, test.wantErr)
				}
				return
			}
			if errs != nil {
				t.Fatalf("ValidateAt() = %v, want nil", errs)
			}
			settings, _ := logger.Resolve("logger", metadata.Object{}, config.FromContextOrDefaults(t.Context()),
				agentconfig.Restrictions{}, loggerspec.Amendments{})
			if diff := cmp.Diff(test.want, settings.Delivery); diff != "" {
				t.Errorf("the agent's delivery settings (-want +got):\n%s", diff)
			}
		})
	}
}
