/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package traffic generates the exchanges of the table's benchmark. Their texts come from Go's own source, so they are
// the same for one version of Go.
package traffic

import (
	"context"
	"encoding/binary"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// MaxTeams is the number of teams of a company, five in each namespace.
	MaxTeams = 100
	// TeamBy is the metadata attribute that names a team.
	TeamBy = "team"

	namespaces = MaxTeams / 5
	jsonType   = "application/json"
)

var models = []string{"qwen3-8b", "llama-3.3-70b", "mistral-small", "gemma-3-12b"}

// Corpus is the text from which exchanges are made.
type Corpus struct {
	source string
	// words repeats each word as often as the comments in the source do.
	words []string
}

// ReadCorpus reads about 35 MB of source from GOROOT.
func ReadCorpus(ctx context.Context) (*Corpus, error) {
	// Larger files are mostly generated tables.
	const sourceBytes, maxFileBytes = 35 << 20, 100_000

	output, err := exec.CommandContext(ctx, "go", "env", "GOROOT").Output()
	if err != nil {
		return nil, fmt.Errorf("find GOROOT: %w", err)
	}
	root := os.DirFS(filepath.Join(strings.TrimSpace(string(output)), "src"))

	var source strings.Builder
	err = fs.WalkDir(root, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || !strings.HasSuffix(path, ".go") || source.Len() >= sourceBytes {
			return err
		}
		content, err := fs.ReadFile(root, path)
		if len(content) <= maxFileBytes {
			source.Write(content)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read Go's source: %w", err)
	}
	words, err := readWords(root)
	return &Corpus{source: source.String(), words: words}, err
}

// agents numbers the events of each team's agent.
type agents struct {
	// started makes the names of the agents unique.
	started   time.Time
	sequences [MaxTeams]int64
}

// newExchange returns a team's next exchange, without bodies. Its correlation ID is the first ID of random.
func (a *agents) newExchange(team int, start time.Time, random *rand.Rand) *table.Exchange {
	service := fmt.Sprintf("assistant-%d", team)
	a.sequences[team] += 2
	id := correlationID(start, random)
	return &table.Exchange{
		CorrelationID:    id,
		Time:             table.NewTimestamp(start),
		DurationMS:       new(int64(100 + 900*random.ExpFloat64())),
		Status:           http.StatusOK,
		Failed:           new(false),
		Method:           http.MethodPost,
		Namespace:        fmt.Sprintf("ns-%02d", team%namespaces),
		Service:          service,
		Source:           service,
		Model:            models[team%len(models)],
		ResponseModel:    models[team%len(models)],
		AgentInstance:    fmt.Sprintf("%s-%d", service, a.started.Unix()),
		RequestSequence:  a.sequences[team] - 1,
		ResponseSequence: a.sequences[team],
		RequestType:      jsonType,
		ResponseType:     jsonType,
		Metadata:         map[string]string{TeamBy: fmt.Sprintf("t%02d", team)},
	}
}

func randomID(random *rand.Rand) string {
	return fmt.Sprintf("%016x%016x", random.Uint64(), random.Uint64())
}

// correlationID returns a UUID of version 7 (RFC 9562), as the sidecar generates for a request that arrives at start.
func correlationID(start time.Time, random *rand.Rand) string {
	const version, variant = 7 << 12, 1 << 63
	var id uuid.UUID
	binary.BigEndian.PutUint64(id[:8], uint64(start.UnixMilli())<<16|version|random.Uint64()>>52)
	binary.BigEndian.PutUint64(id[8:], variant|random.Uint64()>>2)
	return id.String()
}
