# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

defaultEnv:
- CGO_ENABLED=0
# These match the Makefile, so that ko shares its build cache. ko 0.18.1 ignores them in defaultFlags.
- GOFLAGS=-trimpath -buildvcs=false -gcflags=all=-dwarf=false
defaultLdflags:
- -s
- -w
- -X main.version={{index .Env "VERSION"}}

# The table server is its own Go module, which keeps the cloud SDKs out of the other binaries.
#
# Every image that a manifest refers to must be listed. As of v0.19.1, ko builds an unlisted
# ko:// reference in the directory of an arbitrary entry, which may be the wrong module.
builds:
- id: sidenote-table
  dir: cmd/sidenote-table
  main: .
- {id: agent, main: ./cmd/agent}
- {id: controller, main: ./cmd/controller}
- {id: inferenceservice-controller, main: ./cmd/inferenceservice-controller}
- {id: queue-proxy, main: ./cmd/queue-proxy}
- {id: sidenote, main: ./cmd/sidenote}
- {id: webhook, main: ./cmd/webhook}
- {id: judge, main: ./samples/judge}
- {id: event-display, main: ./test/test_images/event-display}
- {id: model, main: ./test/test_images/model}
- {id: storage-initializer, main: ./test/test_images/storage-initializer}
- {id: transformer, main: ./test/test_images/transformer}
