/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestTimeoutsSayWhatToNarrow(t *testing.T) {
	store := newStore()
	store.err = context.DeadlineExceeded
	for _, target := range []string{
		"/", "/charts", "/values/model", "/models", "/models/losses", "/features", "/conversation/c", "/exchange/1-abc",
		"/usage", "/usage/values/model", "/usage/download.csv", "/total", "/download/csv",
	} {
		p := newClient(t, store).do(http.MethodGet, target, nil)
		p.assertContains("timed out", "shorter")
		p.assertLacks("deadline exceeded")
	}
}

func TestErrorsHaveAStatusAndAMessage(t *testing.T) {
	tests := []struct {
		target       string
		storeErr     error
		isUnreadable bool
		wantStatus   int
		wantText     string
	}{
		{target: "/?status=abc", wantStatus: 400, wantText: "invalid status"},
		{target: "/?text=" + strings.Repeat("x", 100_000), wantStatus: 400, wantText: "at most 4000 bytes"},
		{target: "/?_before=abc", wantStatus: 400, wantText: "_before"},
		{target: "/exchange/abc", wantStatus: 404, wantText: "request not found"},
		{target: "/exchange/1-abc", wantStatus: 404, wantText: "request not found"},
		{target: "/conversation/c?_day=monday", wantStatus: 400, wantText: "invalid _day"},
		{target: "/conversation/c", wantStatus: 404, wantText: "conversation not found"},
		{target: "/replay/abc", wantStatus: 404, wantText: "replay not found"},
		{target: "/exchange/1-abc", isUnreadable: true, wantStatus: 500, wantText: "cannot read f"},
		{target: "/conversation/c", isUnreadable: true, wantStatus: 500, wantText: "cannot read f"},
		{target: "/", storeErr: table.ErrUnavailable, wantStatus: 503, wantText: "try again"},
		{target: "/models/losses", storeErr: errors.New("broken disk"), wantStatus: 500, wantText: "broken disk"},
		// The list page inserts these two, so they must not be error pages.
		{target: "/charts", storeErr: context.DeadlineExceeded, wantStatus: 200, wantText: "shorter time range"},
		{target: "/values/model", storeErr: errors.New("broken disk"), wantStatus: 200, wantText: "broken disk"},
	}
	for _, tc := range tests {
		store := newStore()
		store.err = tc.storeErr
		if tc.isUnreadable {
			store.unreadable = []*table.UnreadableError{{File: "f", Reason: "corrupt"}}
		}
		p := newClient(t, store).do(http.MethodGet, tc.target, nil)
		p.assertStatus(tc.wantStatus)
		p.assertContains(tc.wantText)
		assertEqual(t, "content type", p.header.Get("Content-Type"), "text/html; charset=utf-8")
	}
}
