/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package spreadsheet

import (
	"archive/zip"
	"encoding/xml"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/klauspost/compress/flate"
	"golang.org/x/net/html/charset"
)

// The limits of a workbook that is read.
const (
	maxPackedBytes   = 128 << 20
	maxUnpackedBytes = 512 << 20
)

var errWorkbookTooLarge = fmt.Errorf("the workbook exceeds %d MiB, or %d MiB unpacked: "+
	"remove the columns that are not needed, or save it as CSV", maxPackedBytes>>20, maxUnpackedBytes>>20)

// archive holds the parts of a workbook that have not been read, by their [partKey].
type archive map[string]*zip.File

// partKey returns what the spellings of a part's name have in common.
func partKey(name string) string {
	return path.Join("/", strings.ToLower(strings.ReplaceAll(name, `\`, "/")))
}

// openArchive checks the sizes before anything is unpacked.
func openArchive(file *io.SectionReader) (archive, error) {
	if file.Size() > maxPackedBytes {
		return nil, errWorkbookTooLarge
	}
	reader, err := zip.NewReader(file, file.Size())
	if err != nil {
		return nil, err
	}
	reader.RegisterDecompressor(zip.Deflate, flate.NewReader)
	parts := make(archive)
	var total uint64
	for _, part := range reader.File {
		if total += min(part.UncompressedSize64, maxUnpackedBytes+1); total > maxUnpackedBytes {
			return nil, errWorkbookTooLarge
		}
		parts[partKey(part.Name)] = part
	}
	return parts, nil
}

// read passes a part to consume, which must read to the end, where the checksum is verified. A part can be read once, or
// sheets that share it could multiply the limit.
func (a archive) read(key string, consume func(io.Reader) error) error {
	part := a[key]
	if part == nil {
		return fmt.Errorf("the part %.100q is missing", key)
	}
	delete(a, key)
	content, err := part.Open()
	if err != nil {
		return err
	}
	defer content.Close()
	return consume(content)
}

func (a archive) unmarshal(key string, target any) error {
	return a.read(key, func(part io.Reader) error {
		decoder := xml.NewDecoder(part)
		decoder.CharsetReader = charset.NewReaderLabel
		err := decoder.Decode(target)
		if err == nil {
			_, err = io.Copy(io.Discard, part)
		}
		return err
	})
}

// readLinks returns the keys of the parts to which a part refers. The archive itself has the key "/". byType has the last
// word of each type, such as styles.
func (a archive) readLinks(key string) (byID, byType map[string]string, err error) {
	var links struct {
		Relationship []struct {
			ID           string `xml:"Id,attr"`
			Type, Target string `xml:",attr"`
		}
	}
	directory, name := path.Split(key)
	err = a.unmarshal(directory+"_rels/"+name+".rels", &links)
	byID, byType = make(map[string]string), make(map[string]string)
	for _, link := range links.Relationship {
		if !path.IsAbs(link.Target) {
			link.Target = directory + link.Target
		}
		byID[link.ID], byType[path.Base(link.Type)] = partKey(link.Target), partKey(link.Target)
	}
	return byID, byType, err
}
