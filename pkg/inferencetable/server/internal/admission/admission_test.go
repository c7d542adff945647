/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package admission_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/admission"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

const (
	mib         = 1 << 20
	budgetBytes = 400 * mib
)

// slowClient takes each write at some rate, until the write deadline is set.
type slowClient struct {
	http.ResponseWriter
	bytesPerSecond int
	disconnected   chan struct{}
}

func (c slowClient) Write(data []byte) (int, error) {
	select {
	case <-time.After(time.Duration(len(data)) * time.Second / time.Duration(c.bytesPerSecond)):
		return len(data), nil
	case <-c.disconnected:
		return 0, os.ErrDeadlineExceeded
	}
}

func (c slowClient) SetWriteDeadline(time.Time) error {
	close(c.disconnected)
	return nil
}

func TestSlowClientLosesMemoryThatIsNeeded(t *testing.T) {
	for name, tc := range map[string]struct {
		bytesPerSecond   int
		otherMiB         int64
		wantDisconnected bool
	}{
		"stalled":              {bytesPerSecond: 1, otherMiB: 100, wantDisconnected: true},
		"trickling":            {bytesPerSecond: 100 << 10, otherMiB: 100, wantDisconnected: true},
		"fast":                 {bytesPerSecond: 2 * mib, otherMiB: 100},
		"stalled, with enough": {bytesPerSecond: 1, otherMiB: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				budget := membudget.New(budgetBytes, nil)
				client := slowClient{bytesPerSecond: tc.bytesPerSecond, disconnected: make(chan struct{})}
				r := httptest.NewRequest(http.MethodGet, "/", nil)
				w, r, lease, err := admission.Admit(budget, client, r, membudget.Read, "slow")
				if err := errors.Join(err, membudget.Reserve(r.Context(), 200*mib)); err != nil {
					t.Fatal(err)
				}
				var other sync.WaitGroup
				other.Go(func() {
					ctx, _ := budget.Open(t.Context(), membudget.Read, "other")
					if err := membudget.Reserve(ctx, tc.otherMiB*mib); err != nil {
						t.Error("the other reader:", err)
					}
				})

				chunk := make([]byte, 64<<10)
				for i := 0; i < 640 && err == nil; i++ {
					_, err = w.Write(chunk)
				}
				lease.Close()
				other.Wait()
				if isDisconnected := err != nil; isDisconnected != tc.wantDisconnected {
					t.Errorf("error of the writer = %v", err)
				}
			})
		})
	}
}
