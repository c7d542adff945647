/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"encoding/json"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	cloudevents "github.com/cloudevents/sdk-go/v2/event"
)

const featureLinkSelector = ".features a"

// TestFeatures follows a user from the list to the requests behind a drifted feature, and changes the periods.
func TestFeatures(t *testing.T) {
	now := time.Now()
	server := newTestServer(t)
	b := newBrowser(t)
	b.navigate(server.loginURL())
	clickAndWaitForLoad(b, `//nav/a[text()="Features"]`)
	b.waitVisible(`//h2[text()="No predictions yet"]`)

	server.addEvents(churnEvents(now)...)
	b.navigate(server.url + "/features")
	// Each end of a range has a date, also if that is today.
	instants := evaluate[string](b, `[...document.querySelectorAll(".histogram-legend time")].map(t => t.innerText).join()`)
	if !regexp.MustCompile(`^(\d+ \w+ [\d:]{8},?){4}$`).MatchString(instants) {
		t.Errorf("got the periods %q, want four times with dates", instants)
	}
	drifted := evaluate[[]string](b, `[...document.querySelectorAll(".features li:has(.error) a")].map(a => a.text)`)
	if want := []string{"income", "support_calls", "monthly_bill"}; !slices.Equal(drifted, want) {
		t.Errorf("got the drifted features %q, want %q", drifted, want)
	}

	// The whole line is a link, including its histogram.
	b.loadPage(chromedp.Click(chromedp.CSS(".features li:first-child .histogram")))
	assertText(b, "#requests", "is missing Found in 40 of 40 requests.")
	assertText(b, ".feature-requests mark", "missing")
	b.navigateToLink(".feature-requests a")
	assertText(b, "h1", "Request to churn")

	// The range, and the requests before it, are now within the normal traffic.
	b.navigate(server.url + "/features?since=" + now.Add(-churnAge+20*time.Second).UTC().Format(time.RFC3339) +
		"&until=" + now.Add(-churnAge+time.Minute).UTC().Format(time.RFC3339))
	b.run(chromedp.Click(chromedp.CSS("#usual summary")))
	clickAndWaitForLoad(b, `//a[text()="the 24 hours before the range"]`)
	assertText(b, "#verdict", "No drift in 6 features and 1 output")

	sendCommand(b, emulation.SetDeviceMetricsOverride, emulation.SetDeviceMetricsOverrideParams{Width: 390, Height: 800})
	assertFits := func() {
		t.Helper()
		if evaluate[bool](b, `document.documentElement.scrollWidth > innerWidth`) {
			t.Errorf("%s is wider than a phone", evaluate[string](b, `location.pathname`))
		}
	}
	assertFits()
	b.navigateToLink(featureLinkSelector)
	assertFits()
}

func assertText(b *browser, selector, want string) {
	b.t.Helper()
	text := evaluate[string](b, `document.querySelector("`+selector+`")?.textContent ?? ""`)
	if got := strings.Join(strings.Fields(text), " "); !strings.Contains(got, want) {
		b.t.Errorf("%s: got %.500q, want it to contain %q", selector, got, want)
	}
}

// churnAge is the age of the first of the churnEvents.
const churnAge = 5 * time.Minute

// churnEvents returns 40 normal batches for a classifier, a second apart, and after a pause 40 in which three features
// are broken.
func churnEvents(now time.Time) []*cloudevents.Event {
	const (
		batches   = 40
		batchRows = 25
		// The numbers of the exchanges leave room for the exchanges of other tests.
		firstNumber = 100
	)
	random := rand.New(rand.NewPCG(1, 2))
	normal := func(mean, deviation float64) float64 { return math.Round(mean + deviation*random.NormFloat64()) }
	plans := []string{"basic", "basic", "basic", "plus", "plus", "family"}
	attributes := []string{
		"subject", "/v1/models/churn:predict", "inferenceservicename", "churn", "namespace", "shop",
		"featurenames", "age,income,plan,months,support_calls,monthly_bill",
	}

	var events []*cloudevents.Event
	for batch := range 2 * batches {
		isBroken := batch >= batches
		var instances [][]any
		var predictions []int
		for range batchRows {
			months := math.Round(random.ExpFloat64() * 18)
			var income any = normal(52_000, 12_000)
			calls, bill := random.IntN(3)+random.IntN(4), normal(45, 9)
			if isBroken {
				calls, bill = 0, 1.6*bill
				if random.Float64() < 0.6 {
					income = nil
				}
			}
			instances = append(instances, []any{normal(44, 11), income, plans[random.IntN(len(plans))], months, calls, bill})
			predictions = append(predictions, max(1-int(months)/6, 0))
		}

		sent := now.Add(-churnAge + time.Duration(batch)*time.Second)
		if isBroken {
			sent = sent.Add(time.Minute)
		}
		request, _ := json.Marshal(map[string]any{"instances": instances})
		response, _ := json.Marshal(map[string]any{"predictions": predictions})
		events = append(events,
			newEvent("request", firstNumber+batch, sent, string(request), attributes...),
			newEvent("response", firstNumber+batch, sent, string(response), append(attributes, "statuscode", "200")...))
	}
	return events
}
