/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erase

import (
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/export"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/find"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/usage"
)

// cli has the commands that the tests of this package run.
var cli = clitest.CLI{NewCommand, export.NewCommand, find.NewCommand, usage.NewCommand}
