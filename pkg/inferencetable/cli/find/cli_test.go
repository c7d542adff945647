/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package find

import (
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/erase"
)

// cli has the commands that the tests of this package run.
var cli = clitest.CLI{NewCommand, erase.NewCommand}
