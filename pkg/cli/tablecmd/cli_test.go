/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"github.com/sidenote-dev/sidenote/pkg/cli/drift"
	"github.com/sidenote-dev/sidenote/pkg/cli/erase"
	"github.com/sidenote-dev/sidenote/pkg/cli/export"
	"github.com/sidenote-dev/sidenote/pkg/cli/find"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/clitest"
	"github.com/sidenote-dev/sidenote/pkg/cli/replay"
	"github.com/sidenote-dev/sidenote/pkg/cli/show"
	"github.com/sidenote-dev/sidenote/pkg/cli/tail"
)

// cli has the commands that the tests of this package run.
var cli = clitest.CLI{drift.NewCommand, erase.NewCommand, export.NewCommand, find.NewCommand, replay.NewCommand, show.NewCommand, tail.NewCommand}
