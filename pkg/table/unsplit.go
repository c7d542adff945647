/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

// UnsplitSummary says in a few words what is wrong with an exchange that has the column unsplit.
const UnsplitSummary = "messages not logged one by one"

// ExplainUnsplit returns sentences that say what is missing for a value of the column unsplit, and the remedy. The
// values are listed in docs/reference/events.md. It returns "" for an empty one.
func ExplainUnsplit(reason string) string {
	const prefix = "Messages were not logged one by one"
	switch reason {
	case "":
		return ""
	case "protocol":
		return prefix + ", because the sidecar does not know their protocol. Let the client use HTTP or unary gRPC calls."
	case "memory":
		return prefix + " after the sidecar's buffer was full. Give the sidecar more memory, and let the client reconnect."
	case "frame":
		return prefix + " after a frame that the sidecar could not read. Let the client reconnect."
	case "pairing":
		return prefix + ", because it is not certain which response belongs to which request. Give each request an ID."
	default:
		return prefix + "."
	}
}
