/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erase

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/internal/printer"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/internal/progress"
)

// checkCopyPath also catches a flag that has taken the next argument for its value. For example,
// "--copy user_id=42 team=risk" would erase the whole team.
func checkCopyPath(path string) error {
	if strings.TrimSpace(path) == "" || strings.HasPrefix(path, "-") || strings.ContainsAny(filepath.Base(path), "=<>") {
		return fmt.Errorf("invalid --copy %q: must be the name of a new file, such as copy.jsonl", path)
	}
	if _, err := os.Lstat(path); err == nil {
		return fmt.Errorf("invalid --copy: %s exists, and may be the only copy of erased data. "+
			"Keep it, and choose another name", path)
	}
	return nil
}

// writeCopy writes what the erasure would delete to a new file, which appears once it is complete and durable.
func writeCopy(ctx context.Context, path string, targets []*eraseTarget) (*erasure.Copy, error) {
	defer progress.StartSpinner("Copying")()
	file, err := fsync.CreateAtomic(fsync.Disk{}, path)
	if err != nil {
		return nil, err
	}
	defer file.Discard()

	buffer := bufio.NewWriter(file)
	encoder := json.NewEncoder(buffer)
	encoder.SetEscapeHTML(false)
	out := &erasure.Copy{
		WriteRow:   printer.NewJSON(buffer),
		WriteScore: func(score table.Score) error { return encoder.Encode(map[string]table.Score{"score": score}) },
	}
	for _, target := range targets {
		if err := target.whole.Copy(ctx, target.filter, out); err != nil {
			return nil, err
		}
	}
	// Check the name again, because the copy can take long, and its last step would replace a file.
	if err := cmp.Or(buffer.Flush(), checkCopyPath(path)); err != nil {
		return nil, err
	}
	return out, file.Commit()
}
