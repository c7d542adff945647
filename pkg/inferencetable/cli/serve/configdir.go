/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package serve

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"
)

const configDirFlag = "config-dir"

// applyConfigDir sets each flag that has a file of its name in dir, as a mounted ConfigMap has one for each key, and
// returns those names. A file replaces the command line's value, because a shipped manifest writes the command line and
// the operator writes the files. Names with a dot are skipped: the kubelet's own, and files such as prices.yaml.
func applyConfigDir(flags *pflag.FlagSet, dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("read --%s: %w", configDirFlag, err)
	}
	for _, entry := range entries {
		name := entry.Name()
		if strings.Contains(name, ".") {
			continue
		}
		path := filepath.Join(dir, name)
		if flags.Lookup(name) == nil || name == configDirFlag {
			return nil, fmt.Errorf("unknown setting %s: name it after a flag of sidenote table, without the dashes in "+
				"front, or give it an extension such as .yaml", path)
		}
		content, err := os.ReadFile(path)
		if err == nil {
			err = setFlag(flags, name, string(content))
		}
		if err != nil {
			return nil, fmt.Errorf("invalid setting %s: %w", path, err)
		}
		names = append(names, name)
	}
	return names, nil
}

// setFlag gives a flag one value for each line that is not blank, or else the empty value.
func setFlag(flags *pflag.FlagSet, name, content string) error {
	var values []string
	for line := range strings.Lines(content) {
		if strings.TrimSpace(line) != "" {
			values = append(values, strings.TrimRight(line, "\r\n")) // A space can be a part of a pattern.
		}
	}
	if len(values) == 0 {
		values = []string{""}
	}

	list, isList := flags.Lookup(name).Value.(pflag.SliceValue)
	switch {
	case isList:
		if err := list.Replace([]string{}); err != nil {
			return err
		}
	case len(values) > 1:
		return fmt.Errorf("it has %d lines, but --%s takes one value", len(values), name)
	}
	for _, value := range values {
		if err := flags.Set(name, value); err != nil {
			return err
		}
	}
	return nil
}
