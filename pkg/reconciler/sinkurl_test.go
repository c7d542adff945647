/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"strings"
	"testing"

	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
	. "github.com/sidenote-dev/sidenote/test/fixture"
)

func TestSinkURLWithQueryIsAWarning(t *testing.T) {
	tests := []struct {
		name          string
		loggerFields  string
		brokerAddress string
		// wantRole is empty if no warning is expected.
		wantRole string
	}{
		{"no query", `url: "http://sink/path"`, defaultBrokerURL, ""},
		{"sink", `url: "http://sink/?key=hunter2"`, defaultBrokerURL, "the sink"},
		{"address of a Broker", "sink: " + Broker("default"), "http://broker/?key=hunter2", "the sink (Broker"},
		{"dead letter sink", `delivery: {deadLetterSink: {uri: "http://dead/?hunter2"}}`, defaultBrokerURL, "dead letter"},
	}
	for _, test := range tests {
		check := func(c *fakeCluster, objectName, serviceName string) {
			c.putBroker("default", `url: "`+test.brokerAddress+`"`)
			c.convergeUntilReady(serviceName)
			c.assertCondition(objectName, apis.ConditionReady, "True")
			c.assertCondition(objectName, v1beta1.SinkResolved, "True")
			if test.wantRole == "" {
				c.assertCondition(objectName, v1beta1.SinkShareable, "True")
				return
			}

			c.assertCondition(objectName, v1beta1.SinkShareable, "False/QueryString", test.wantRole, "any pod")
			got := c.getCondition(objectName, v1beta1.SinkShareable)
			if got != nil && (got.Severity != apis.ConditionSeverityWarning || strings.Contains(got.Message, "hunter2")) {
				c.t.Errorf("got %+v, want a warning that does not quote the URL", got)
			}
		}

		t.Run(test.name+"/InferenceService", func(t *testing.T) {
			check(newClusterWithISVC(t, Logger(test.loggerFields)), isvcName, predictorName)
		})
		t.Run(test.name+"/LoggerBinding", func(t *testing.T) {
			c := newClusterWithServices(t, "iris")
			c.put(NewLoggerBinding(bindingName, rolloutNow, "spec: {logger: {"+test.loggerFields+"}}"))
			check(c, bindingName, "iris")
		})
	}
}

// An address with user info is not used at all, so the settings cannot reveal it.
func TestSinkURLWithUserInfoIsRefused(t *testing.T) {
	c := newClusterWithISVC(t)
	c.putBroker("default", `url: "http://user:hunter2@broker"`)
	c.convergeUntilReady(predictorName)

	c.assertCondition(isvcName, v1beta1.SinkResolved, "False/SinkUnusable", "credentials")
	c.assertLoggingDisabled(predictorName)
	for _, condition := range c.isvc().Status.Conditions {
		if strings.Contains(condition.Message, "hunter2") {
			t.Errorf("condition %s quotes the password", condition.Type)
		}
	}
}
