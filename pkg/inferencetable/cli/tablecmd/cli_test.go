/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/erase"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/export"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/find"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/score"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/show"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tail"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/usage"
)

// cli has the commands that the tests of this package run. The tests of all of them are here, because each test
// binary that starts a table server takes seconds to link.
//
// A test that runs drift or replay must not call t.Parallel. These commands change the garbage collector's settings
// for the whole process, and a table server sizes its budget by the memory limit.
var cli = clitest.CLI{
	drift.NewCommand, erase.NewCommand, export.NewCommand, find.NewCommand, replay.NewCommand, score.NewCommand,
	show.NewCommand, tail.NewCommand, usage.NewCommand,
}
