/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket

import (
	"fmt"
	"path"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

// uploadPattern matches the location of a data file that Sidenote wrote. It ends in the name of the block, with the
// time of the upload in Unix nanoseconds before the extension.
var uploadPattern = regexp.MustCompile(`^.*/(` + block.MonthPrefix + `.+)\.([0-9]{1,19})\.parquet$`)

// parseBlockName parses an object's name. It returns false if the object is not a block. The catalog holds only blocks.
func parseBlockName(text string) (block.Name, bool) {
	name, err := block.ParseName(text)
	return name, err == nil
}

// parseLocation returns the name of a data file in a table, and when Sidenote uploaded it. The time is zero for the
// file of another engine. months is the file's partition, or allMonths if that is unknown.
func parseLocation(tableName, location string, months monthRange) (block.Name, time.Time) {
	if parts := uploadPattern.FindStringSubmatch(location); parts != nil {
		name, isBlock := parseBlockName(parts[1] + objstore.Extension)
		nanoseconds, err := strconv.ParseInt(parts[2], 10, 64)
		isInPlace := isBlock && name.CatalogTable() == tableName && (months == allMonths || months == nameMonths(name))
		if isInPlace && err == nil {
			return name, time.Unix(0, nanoseconds)
		}
	}
	return block.NewCompactedName(tableName, months.start(), location), time.Time{}
}

// uploadPrefix returns the location prefix that all uploads of a block share.
func (t *teamTable) uploadPrefix(name block.Name) (string, error) {
	provider, err := t.LocationProvider()
	if err != nil {
		return "", fmt.Errorf("locate the data of Iceberg table %s: %w", t.name, err)
	}
	return provider.NewDataLocation(strings.TrimSuffix(name.String(), objstore.Extension) + "."), nil
}

// uploadLocation returns the location for a new upload of a block. The file name includes now in Unix nanoseconds.
func (t *teamTable) uploadLocation(name block.Name, now time.Time) (string, error) {
	prefix, err := t.uploadPrefix(name)
	return prefix + strconv.FormatInt(now.UnixNano(), 10) + objstore.Extension, err
}

// keyPrefixes returns the object key prefixes under which the table's files are stored.
func (t *teamTable) keyPrefixes() ([]string, error) {
	provider, err := t.LocationProvider()
	if err != nil {
		return nil, err
	}
	root := objectKey(strings.TrimSuffix(t.Location(), "/") + "/")
	if data := path.Dir(objectKey(provider.NewDataLocation("file"))) + "/"; !strings.HasPrefix(data, root) {
		return []string{root, data}, nil
	}
	return []string{root}, nil
}

// objectKey strips the scheme and the bucket from a location.
func objectKey(location string) string {
	_, path, _ := strings.Cut(location, "://")
	_, key, _ := strings.Cut(path, "/")
	return key
}
