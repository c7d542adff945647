/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestRun(t *testing.T) {
	if testing.Short() {
		t.Skip("links a test binary for each case")
	}
	tests := []struct {
		args                string
		isCI                bool
		wantErr             string
		wantOutput, wantNot string
	}{
		{args: "-run=Pass", isCI: true, wantOutput: "ok ", wantNot: "log of a pass"},
		{args: "-run=Pass -v", wantOutput: "log of a pass"},
		{args: "-run=Pass|Fail", wantErr: "exit status 1", wantOutput: "log of a failure", wantNot: "log of a pass"},
		{args: "-run=Crash", wantErr: "exit status 1", wantOutput: "log before a crash"},
		{args: "-tags=broken", wantErr: "exit status 1", wantOutput: "undefined: absent"},

		{args: "-run=^TestPass$|^TestRenamed$", wantErr: `no test matches -run="^TestRenamed$"`},
		{args: "-run=Renamed -run Pass/first_case"},
		{args: "-run=Pass -run Pass/second", wantErr: `no test matches -run="Pass/second"`},
		{args: "-run=Test(Pass|Renamed)"},
		{args: "-skip=.", wantErr: "no test matches"},

		{args: "-run=TestSkip", wantOutput: "no strace"},
		{args: "-run=TestSkip", isCI: true, wantErr: "skipped TestSkip/case", wantOutput: "no strace"},
		{args: "-run=TestSkip -short", isCI: true, wantNot: "no strace"},
		{args: "-run=FuzzSkip", isCI: true, wantNot: "unsuitable input"},
	}
	for _, test := range tests {
		t.Run(fmt.Sprintf("%s, CI=%t", test.args, test.isCI), func(t *testing.T) {
			var out strings.Builder
			err := run(strings.Fields("-C=testdata/sample -vet=off . "+test.args), test.isCI, &out)

			if (err == nil) != (test.wantErr == "") || !strings.Contains(fmt.Sprint(err), test.wantErr) {
				t.Errorf("got error %v, want %q", err, test.wantErr)
			}
			if !strings.Contains(out.String(), test.wantOutput) {
				t.Errorf("want %q in the output:\n%s", test.wantOutput, &out)
			}
			if test.wantNot != "" && strings.Contains(out.String(), test.wantNot) {
				t.Errorf("want no %q in the output:\n%s", test.wantNot, &out)
			}
		})
	}
}
