/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package serve

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
)

// mountConfigMap writes files as the kubelet does: each is a link into the directory ..data.
func mountConfigMap(t *testing.T, data map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	err := os.Mkdir(filepath.Join(dir, "..data"), 0o700)
	for key, value := range data {
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, "..data", key), []byte(value), 0o600)
		}
		if err == nil {
			err = os.Symlink(filepath.Join("..data", key), filepath.Join(dir, key))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestConfigDirSetsFlags(t *testing.T) {
	flags := NewCommand(tableclient.Backends{}).Flags()
	if err := flags.Parse([]string{"--retention=7d", "--team-by=team", "--redact=a", "--redact-values=email"}); err != nil {
		t.Fatal(err)
	}
	_, err := applyConfigDir(flags, mountConfigMap(t, map[string]string{
		"retention": "30d\r\n", "body-retention": "", "exchange-events": "true", "prices.yaml": "models: []",
		"redact": "b,c\nd", "redact-values": "\n", "redact-pattern": "ORDER=\\d{4,8} \n\nID=x\n",
	}))
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"retention": "30d", "body-retention": "", "team-by": "team", "exchange-events": "true", "redact": "[b,c,d]",
		"redact-values": "[]",
	} {
		if got := flags.Lookup(name).Value.String(); got != want || !flags.Changed(name) {
			t.Errorf("got --%s=%s, given: %t, want %s", name, got, flags.Changed(name), want)
		}
	}
	patterns, _ := flags.GetStringArray("redact-pattern")
	if diff := cmp.Diff([]string{`ORDER=\d{4,8} `, "ID=x"}, patterns); diff != "" {
		t.Errorf("patterns differ (-want, +got): %s", diff)
	}
}

func TestInvalidConfigDirStopsTheServer(t *testing.T) {
	for setting, want := range map[string]string{
		"retension=30d":        "unknown setting",
		"config-dir=/":         "unknown setting",
		"retention=30":         "invalid --retention",
		"retention=30d\n40d":   "takes one value",
		"flush-interval=often": "flush-interval",
		"team-proxy=127.0.0.1": "team-ui-address",
	} {
		key, value, _ := strings.Cut(setting, "=")
		dir := mountConfigMap(t, map[string]string{key: value})
		clitest.CheckResult(t, cli.Run(t, "table --dir=/dev/null/table --config-dir "+dir), 2, want)
	}
	clitest.CheckResult(t, cli.Run(t, "table --dir=/dev/null/table --config-dir=missing"), 2, "read --config-dir")
}
