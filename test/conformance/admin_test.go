/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package conformance

import (
	"net"
	"os/exec"
	"regexp"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// adminAddressPattern extracts the address of the admin port's socket from the agent's log.
var adminAddressPattern = regexp.MustCompile(`"admin":"([^"]*)"`)

// testAdminAddress checks that the admin port is reachable from other hosts only in a pod, or on request.
func testAdminAddress(t *testing.T, agentBinary, modelURL string) {
	podEnv := []string{"KUBERNETES_SERVICE_HOST=10.96.0.1"}
	tests := map[string]struct {
		env               []string
		args              []string
		wantAllInterfaces bool
	}{
		"outside a pod":            {},
		"outside a pod, --listen":  {args: []string{"--listen=0.0.0.0"}},
		"outside a pod, requested": {args: []string{"--admin-listen=0.0.0.0"}, wantAllInterfaces: true},
		"in a pod":                 {env: podEnv, wantAllInterfaces: true},
		"in a pod, restricted":     {env: podEnv, args: []string{"--admin-listen=127.0.0.1"}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			launch := agenttest.Process(func(args []string) *exec.Cmd {
				cmd := exec.Command(agentBinary, args...)
				// A nil Env would inherit the variables of the test, which may itself run in a pod.
				cmd.Env = append([]string{}, test.env...)
				return cmd
			})
			agent := launch(t, append(test.args, "--target="+modelURL))

			address := adminAddressPattern.FindStringSubmatch(agent.Logs.String())[1]
			host, _, err := net.SplitHostPort(address)
			if err != nil {
				t.Fatal(err)
			}
			ip := net.ParseIP(host)
			if ip.IsUnspecified() != test.wantAllInterfaces || ip.IsLoopback() == test.wantAllInterfaces {
				t.Errorf("got admin address %s, want all interfaces: %t", address, test.wantAllInterfaces)
			}
		})
	}
}
