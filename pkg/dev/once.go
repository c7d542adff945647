/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/dev/manifest"
	"github.com/sidenote-dev/sidenote/pkg/dev/samplemodel"
)

// delivery is an event that a subscriber got.
type delivery struct {
	trigger string
	event   *cloudevents.Event
}

// once sends a prediction to each sample model.
func (s *screen) once(ctx context.Context) error {
	sent := 0
	for _, m := range s.plan.models {
		if !m.sample {
			continue
		}
		if err := s.predict(ctx, m); err != nil {
			return err
		}
		sent++
	}
	if sent == 0 {
		return errors.New("--once sends a prediction to the sample model: leave out --target")
	}
	return nil
}

// predict makes one exchange with a model through its agent.
func (s *screen) predict(ctx context.Context, m model) error {
	address := m.address + "/v1/models/" + m.Name + ":predict"
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, strings.NewReader(samplemodel.Request))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	fmt.Fprintf(s.notes(), "%s\n%s\n", curl(address, samplemodel.Request), bytes.TrimSpace(body))
	return nil
}

// showDeliveries shows what the subscriber of a Trigger got.
func (s *screen) showDeliveries(t manifest.Trigger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var got []*cloudevents.Event
	for _, d := range s.deliveries {
		if d.trigger == t.Name {
			got = append(got, d.event)
		}
	}
	if len(got) == 0 {
		fmt.Fprintf(s.notes(), "\nThe subscriber of the Trigger %s got no event. Its filters: %s\n", t.Name, t.FiltersText)
		return
	}
	// A Broker keeps no order. A reader expects the request first.
	slices.SortStableFunc(got, func(a, b *cloudevents.Event) int { return a.Time().Compare(b.Time()) })
	fmt.Fprintf(s.notes(), "\nThe subscriber of the Trigger %s got %d events:\n", t.Name, len(got))
	for _, e := range got {
		fmt.Fprintln(s.notes(), pretty(e))
	}
}

// pretty returns an event in JSON, on lines of a width that people read, with the data
// last.
func pretty(e *cloudevents.Event) string {
	const width = 100
	whole, _ := json.Marshal(e)
	members := json.NewDecoder(bytes.NewReader(whole))
	_, _ = members.Token()
	text, line, data := "", "{", ""
	for members.More() {
		name, _ := members.Token()
		var value json.RawMessage
		_ = members.Decode(&value)
		member := fmt.Sprintf("%q: %s", name, value)
		if strings.HasPrefix(name.(string), "data") && name != "datacontenttype" {
			data = member
			continue
		}
		if len(line)+len(member) > width {
			text, line = text+strings.TrimSuffix(line, " ")+"\n", " "
		}
		line += member + ", "
	}
	if data == "" {
		return text + strings.TrimSuffix(line, ", ") + "}"
	}
	return text + strings.TrimSuffix(line, " ") + "\n " + data + "}"
}
