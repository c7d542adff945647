/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package connlimit

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestChooseVictim(t *testing.T) {
	// Each connection is "<source> <state> <time in that state>". The newcomer is from source a.
	tests := []struct {
		name  string
		conns []string
		want  string
	}{
		{"oldest idle one of a shared address", []string{"a idle 1s", "a idle 2s", "a busy 3s"}, "a idle 2s"},
		{"idle before stalled", []string{"a busy 1m", "a idle 1s"}, "a idle 1s"},
		{"stalled request of a shared address", []string{"a busy 1s", "a busy 10s"}, "a busy 10s"},
		{"honest overload", []string{"a busy 1s", "a busy 9s"}, "newcomer"},
		{"honest overload from many", []string{"b busy 1s", "c busy 9s"}, "newcomer"},
		{"many idle clients", []string{"b idle 1s", "c idle 2s"}, "c idle 2s"},
		{"largest source first", []string{"c idle 5s", "b busy 1s", "b busy 2s"}, "b busy 2s"},
		{"flood spares a smaller source", []string{"b idle 9s", "c busy 1m", "a busy 1s"}, "newcomer"},
		{"flood evicts itself", []string{"b idle 9s", "a idle 1s"}, "a idle 1s"},
		{"abandoned before all", []string{"b idle 10s", "a idle 1s", "c busy 1m", "c busy 2m"}, "b idle 10s"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			now := time.Now()
			sources := map[string]*source{"a": {open: 1}, "b": {}, "c": {}}
			var conns []*conn
			for _, description := range test.conns {
				fields := strings.Fields(description)
				age, err := time.ParseDuration(fields[2])
				if err != nil {
					t.Fatal(err)
				}
				sources[fields[0]].open++
				conns = append(conns, &conn{source: sources[fields[0]], isBusy: fields[1] == "busy", since: now.Add(-age)})
			}
			newcomer := &conn{source: sources["a"], since: now}
			conns = append(conns, newcomer)

			index := slices.Index(conns, chooseVictim(conns, newcomer, now))
			if got := append(test.conns, "newcomer")[index]; got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}
