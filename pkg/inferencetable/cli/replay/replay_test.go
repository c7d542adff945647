/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"context"
	"errors"
	"iter"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// stalledSaver accepts a number of results, and then hangs.
type stalledSaver struct {
	accepts int
}

func (s stalledSaver) SaveReplay(
	ctx context.Context, results iter.Seq2[*table.Exchange, error], _ func() []byte,
) (string, error) {
	for _, err := range results {
		if err != nil {
			return "", err
		}
		if s.accepts--; s.accepts == 0 {
			break
		}
	}
	<-ctx.Done()
	return "", ctx.Err()
}

func TestStalledUploadTimesOutOnce(t *testing.T) {
	for _, accepts := range []int{1, 10} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			upload := startResultUpload(t.Context(), stalledSaver{accepts: accepts})
			for range 5 {
				upload.add(&table.Exchange{})
			}
			if _, err := upload.commit(nil); !errors.Is(err, errUploadTimeout) || time.Since(start) != uploadTimeout {
				t.Errorf("got %v after %v, want a timeout after %v", err, time.Since(start), uploadTimeout)
			}
		})
	}
}

func TestReplayPageURLHidesCredentials(t *testing.T) {
	serverURL, err := url.Parse("https://user:password@table.example.com/prefix/?token=secret")
	if err != nil {
		t.Fatal(err)
	}
	for includeToken, want := range map[bool]string{
		false: "https://table.example.com/prefix/replay/name",
		true:  "https://table.example.com/prefix/replay/name?token=secret",
	} {
		if got := replayPageURL(serverURL, "name", includeToken); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
