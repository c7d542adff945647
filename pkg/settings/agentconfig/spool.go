/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

// InjectedSpoolDir is where the injector mounts the spool's emptyDir volume.
const InjectedSpoolDir = "/var/lib/sidenote/spool"
