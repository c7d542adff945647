/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

// QueueProxyPortEnv is the environment variable that holds the port on which Knative's queue-proxy serves requests.
const QueueProxyPortEnv = "QUEUE_SERVING_PORT"

// QueueProxyStatusPort returns the loopback port on which an agent inside queue-proxy serves /status, given the value
// of QueueProxyPortEnv. It returns 0 if there is no such port.
//
// Knative reserves 8012 for HTTP/1 and 8013 for HTTP/2, and queue-proxy listens on only one of them. The agent takes
// the other. DefaultAdminPort could be the model's, and queue-proxy often starts before the model.
func QueueProxyStatusPort(servingPort string) int {
	switch servingPort {
	case "8012":
		return 8013
	case "8013":
		return 8012
	default:
		return 0
	}
}
