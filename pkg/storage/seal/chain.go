/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package seal

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// Prefix begins the name of every seal. The ID of its key and a slash follow.
	Prefix = "seals/"
	// firstReadBytes covers the note of most seals.
	firstReadBytes = 8 << 10
)

// Chain reads the seals of one key in a bucket. It is safe for concurrent use.
//
// An error that matches [ErrAltered] is a finding. Any other means that the seal could not be checked.
type Chain struct {
	bucket objstore.Bucket
	key    *PublicKey
}

// NewChain returns the chain of a key.
func NewChain(bucket objstore.Bucket, key *PublicKey) *Chain {
	return &Chain{bucket: bucket, key: key}
}

// File is an object that should be a seal.
type File struct {
	Object objstore.Object
	// Sequence is the number in its name, or 0 if the name does not have the form of a seal's name.
	Sequence uint64
}

// Name returns the name of the seal with a sequence number. Such names sort by that number.
func (c *Chain) Name(sequence uint64) string {
	return fmt.Sprintf("%s%012d%s", c.prefix(), sequence, objstore.SealExtension)
}

func (c *Chain) prefix() string {
	return Prefix + c.key.ID() + "/"
}

// List returns the chain's files, sorted by name.
func (c *Chain) List(ctx context.Context) ([]File, error) {
	objects, err := c.bucket.List(ctx, c.prefix())
	if err != nil {
		return nil, fmt.Errorf("list the seals: %w", err)
	}
	files := make([]File, len(objects))
	for i, object := range objects {
		files[i].Object = object
		digits := strings.TrimSuffix(strings.TrimPrefix(object.Name, c.prefix()), objstore.SealExtension)
		if sequence, err := strconv.ParseUint(digits, 10, 63); err == nil && c.Name(sequence) == object.Name {
			files[i].Sequence = sequence
		}
	}
	return files, nil
}

// Read reads the header of a seal, and checks its signature, its sequence number and the size of its file. It does not
// read the content. The error matches table.ErrNotFound if there is no such seal.
func (c *Chain) Read(ctx context.Context, sequence uint64) (*Seal, error) {
	name := c.Name(sequence)
	reader, err := c.bucket.Open(ctx, objstore.Object{Name: name})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	defer reader.Close()

	s, err := c.readNote(reader)
	switch {
	case err != nil:
	case s.Sequence != sequence:
		err = fmt.Errorf("%w: it was signed as number %d", ErrAltered, s.Sequence)
	case s.groupOffset(len(s.Groups)) != reader.Size():
		err = fmt.Errorf("%w: entries were added or removed", ErrAltered)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return s, nil
}

// ReadFrom reads the headers from a sequence number on, up to the first number that is free, which it returns too. It
// skips altered seals, and does not check the links.
func (c *Chain) ReadFrom(ctx context.Context, first uint64) (seals []*Seal, free uint64, err error) {
	for sequence := first; ; sequence++ {
		s, err := c.Read(ctx, sequence)
		switch {
		case err == nil:
			seals = append(seals, s)
		case errors.Is(err, table.ErrNotFound):
			return seals, sequence, nil
		case !errors.Is(err, ErrAltered):
			return nil, 0, err
		}
	}
}

func (c *Chain) readNote(reader objstore.Reader) (*Seal, error) {
	limit := min(reader.Size(), maxNoteBytes)
	for size := int64(firstReadBytes); ; size *= 8 {
		content, err := readRange(reader, 0, min(size, limit))
		if err != nil {
			return nil, err
		}
		if length, isComplete := noteLength(content); isComplete {
			return openNote(content[:length], c.key)
		}
		if size >= limit {
			return nil, fmt.Errorf("%w: it has no signature", ErrAltered)
		}
	}
}

// Content reads what s.Groups[group] describes, and checks it against the header. s must be from this chain.
func (c *Chain) Content(ctx context.Context, s *Seal, group int) (Content, error) {
	name := c.Name(s.Sequence)
	reader, err := c.bucket.Open(ctx, objstore.Object{Name: name})
	if err != nil {
		return Content{}, fmt.Errorf("%s: %w", name, err)
	}
	defer reader.Close()

	// If the file has been truncated since Read, the hash differs.
	encoded, err := readRange(reader, min(s.groupOffset(group), reader.Size()), min(s.groupOffset(group+1), reader.Size()))
	if err != nil {
		return Content{}, fmt.Errorf("%s: %w", name, err)
	}
	content, err := parseContent(encoded, s.Groups[group])
	if err != nil {
		return Content{}, fmt.Errorf("%s: %w", name, err)
	}
	return content, nil
}

func readRange(reader io.ReaderAt, start, end int64) ([]byte, error) {
	content := make([]byte, end-start)
	if _, err := io.ReadFull(io.NewSectionReader(reader, start, end-start), content); err != nil {
		return nil, err
	}
	return content, nil
}

// History is the result of checking a chain.
type History struct {
	// Seals has the seals with a valid header that have not expired, in order. [Chain.Content] checks the rest.
	Seals []*Seal
	// Checkpoint is the latest one. It is zero if nothing has expired.
	Checkpoint Checkpoint
	// Problems is empty if the chain is unbroken from its beginning or its checkpoint to its last seal.
	Problems []Problem
}

// Problem is a seal that is altered, misplaced or missing.
type Problem struct {
	// Name is the name of the seal's object. For a run of missing seals it names the first.
	Name   string
	Reason string
}

// Check reads all headers, and checks that they form a chain. It cannot know whether seals are missing at the end.
// Expired seals are ignored, because a bucket may refuse to delete them.
func (c *Chain) Check(ctx context.Context) (*History, error) {
	files, err := c.List(ctx)
	if err != nil {
		return nil, err
	}

	// Going backwards finds the checkpoint before the seals that it lets expire.
	history := &History{}
	altered := make(map[uint64]bool)
	for _, file := range slices.Backward(files) {
		if file.Sequence == 0 {
			history.addProblem(file.Object.Name, ErrAltered.Error()+": its name is no sequence number")
			continue
		}
		if file.Sequence <= history.Checkpoint.Expired.Sequence {
			continue
		}
		s, err := c.Read(ctx, file.Sequence)
		if errors.Is(err, ErrAltered) {
			altered[file.Sequence] = true
			history.addProblem(file.Object.Name, strings.TrimPrefix(err.Error(), file.Object.Name+": "))
			continue
		}
		if err != nil {
			return nil, err
		}
		history.Seals = append(history.Seals, s)
		if s.Checkpoint != nil && history.Checkpoint.Cutoff == "" {
			history.Checkpoint = *s.Checkpoint
		}
	}
	slices.Reverse(history.Seals)

	c.checkLinks(history, altered)
	slices.SortStableFunc(history.Problems, func(a, b Problem) int { return strings.Compare(a.Name, b.Name) })
	return history, nil
}

func (c *Chain) checkLinks(history *History, altered map[uint64]bool) {
	previous := history.Checkpoint.Expired
	for _, s := range history.Seals {
		// An altered seal has been reported already.
		next := previous.Sequence + 1
		for altered[next] {
			next++
		}
		switch {
		case s.Sequence == next+1:
			history.addProblem(c.Name(next), "the seal is missing")
		case s.Sequence > next:
			history.addProblem(c.Name(next), fmt.Sprintf("the seals from %d to %d are missing", next, s.Sequence-1))
		case s.Sequence == previous.Sequence+1 && s.Previous != previous.Hash:
			history.addProblem(c.Name(s.Sequence), "the seal follows another one than the seal before it")
		}
		previous = s.Link()
	}
}

func (h *History) addProblem(name, reason string) {
	h.Problems = append(h.Problems, Problem{Name: name, Reason: reason})
}
