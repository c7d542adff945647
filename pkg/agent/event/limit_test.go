/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// deliveredHeaders returns the attributes of e as a subscriber behind a Broker recovers them, and the size of the
// headers that carry them.
func deliveredHeaders(t *testing.T, e *event.Event) (values map[string]string, size int) {
	t.Helper()
	decoded := transmit(t, e).decode(t)

	values = make(map[string]string)
	size = len("Ce-Specversion: 1.0\r\nContent-Type: \r\n") + len(decoded.DataContentType())
	for name, value := range event.Attributes(decoded) {
		values[name] = value
		size += len("Ce-" + name + ": " + value + "\r\n")
	}

	encoded, err := url.ParseQuery(values["encodedattributes"])
	if err != nil {
		t.Fatalf("failed to parse encodedattributes: %v", err)
	}
	for name := range encoded {
		values[name] = encoded.Get(name)
	}
	return values, size
}

// randomValue returns a valid attribute value of 1 to metadata.MaxValueBytes bytes.
func randomValue(rng *rand.Rand) string {
	alphabets := [][]rune{[]rune("x"), []rune(`x <%+&=`), []rune("xé東😀 ")}
	alphabet := alphabets[rng.IntN(len(alphabets))]
	maxBytes := metadata.MaxValueBytes >> rng.IntN(6)

	var value strings.Builder
	for value.Len() <= maxBytes-len("😀") {
		value.WriteRune(alphabet[rng.IntN(len(alphabet))])
	}
	return value.String()
}

// Every value either arrives or is listed as omitted, and accepted metadata always arrives.
func TestHeadersFitEveryBroker(t *testing.T) {
	if testing.Short() {
		t.Skip("slow, and has no concurrency for the race detector")
	}
	sizeByProfile := map[agentconfig.Profile]func(name, value string) int{
		agentconfig.ProfileSidenote: metadata.Size,
		agentconfig.ProfileKServe:   metadata.KServeSize,
	}
	for profile, sizeOf := range sizeByProfile {
		for seed := range uint64(100) {
			rng := rand.New(rand.NewPCG(seed, 0))
			longestName := strings.Repeat("n", 63)
			settings := agentconfig.Settings{
				Service:          longestName,
				InferenceService: longestName,
				Namespace:        longestName,
				Component:        "transformer",
				Mode:             agentconfig.ModeRequest,
				Profile:          profile,
				Payload:          agentconfig.PayloadAll,
				Metadata:         make(map[string]string),
			}
			path := "/" + strings.ReplaceAll(randomValue(rng), " ", "x") + "/v1/chat/completions"
			request := httptest.NewRequest(http.MethodPost, "/", nil)
			request.RequestURI = path
			request.URL.Path = path
			request.Header.Set("X-Request-Id", strings.Repeat("r", 128))
			model := randomValue(rng)
			want := map[string]string{"subject": path, "genairequestmodel": model}

			freeBytes := metadata.MaxTotalBytes
			for i := range metadata.MaxAttributes {
				name := fmt.Sprintf("a%019d", i)
				want[name] = randomValue(rng)
				if size := sizeOf(name, want[name]); size <= freeBytes && rng.IntN(2) == 0 {
					freeBytes -= size
					settings.Metadata[name] = want[name]
					continue
				}
				settings.SetSource(name, metadata.Source{Header: name})
				request.Header.Set(name, want[name])
			}

			builder := event.NewBuilder(settings, event.Pod{Revision: longestName, Instance: strings.Repeat("i", 36)})
			exchange := builder.NewExchange(request, strings.Repeat("x", 36), time.Now())
			exchange.Hops = 2
			exchange.Chain = strings.Repeat("AAAAAAAAAA,", 16)
			exchange.SampledRate = 1000
			if exchange.Path != path {
				// The path is too long to be recognized as an LLM call.
				delete(want, "genairequestmodel")
			}
			e, _ := builder.Request(exchange, &event.Body{
				ContentType: "text/plain; a=" + strings.Repeat("x", 240),
				Data:        fmt.Appendf(nil, `{"model":"%s"}`, model),
				Complete:    true,
			})
			event.SetSequence(e, 1)

			got, size := deliveredHeaders(t, e)
			if size > 6<<10 {
				t.Fatalf("%s, seed %d: got %d bytes of headers, want at most 6 KiB", profile, seed, size)
			}
			omitted := strings.Split(got["omittedattributes"], ",")
			for name, value := range want {
				_, isMetadata := settings.Metadata[name]
				if slices.Contains(omitted, name) && !isMetadata {
					value = ""
				}
				if got[name] != value {
					t.Fatalf("%s, seed %d: got %s %.50q, want %.50q", profile, seed, name, got[name], value)
				}
			}
		}
	}
}

func TestOmittedAttributes(t *testing.T) {
	kibibyte := strings.Repeat("x", 1<<10)
	threeKibibytes := map[string]string{"a": kibibyte, "b": kibibyte, "c": kibibyte}

	tests := map[string]struct {
		metadata map[string]string
		target   string
		user     string
		want     string
	}{
		"everything fits":     {metadata: threeKibibytes, target: "/" + kibibyte[1:], user: kibibyte[10:]},
		"header is not UTF-8": {target: "/", user: "Z\xfcrich", want: "user"},
		"header is too long":  {target: "/", user: kibibyte + "x", want: "user"},
		"header is denied":    {target: "/", user: "Bearer " + kibibyte[:20]},
		"encoded header too large": {
			metadata: threeKibibytes,
			target:   "/",
			user:     strings.Repeat("é", 128),
			want:     "user",
		},
		"path is too long":  {target: "/" + kibibyte, want: "subject"},
		"query is too long": {target: "/?model=" + kibibyte, want: "urlquery"},
		"several":           {target: "/" + kibibyte, user: "\xff", want: "subject,user"},
		"path cannot displace a header": {
			metadata: threeKibibytes,
			target:   "/" + strings.Repeat("é", 300),
			user:     kibibyte[10:],
			want:     "subject",
		},
	}
	for name, test := range tests {
		headers := map[string]string{"user": "User"}
		settings := agentconfig.Settings{Service: "m", Metadata: test.metadata}
		for name, header := range headers {
			settings.SetSource(name, metadata.Source{Header: header})
		}
		builder := event.NewBuilder(settings, event.Pod{})
		request := httptest.NewRequest(http.MethodPost, test.target, nil)
		request.Header.Set("User", test.user)
		e, _ := builder.Request(builder.NewExchange(request, "x", time.Now()), &event.Body{Complete: true})

		got, _ := deliveredHeaders(t, e)
		if got["omittedattributes"] != test.want {
			t.Errorf("%s: got omittedattributes %q, want %q", name, got["omittedattributes"], test.want)
		}
		for omitted := range strings.SplitSeq(test.want, ",") {
			if value, found := got[omitted]; found {
				t.Errorf("%s: got %s %.50q, want no such attribute", name, omitted, value)
			}
		}
	}
}

func TestTeamsHeadersLeaveRoomForTheClusters(t *testing.T) {
	tenant := strings.Repeat("t", 1000)
	request := httptest.NewRequest(http.MethodPost, "/", nil)
	request.Header.Set("Tenant", tenant)
	var spec loggerspec.Spec
	for _, name := range []string{"a", "b", "c", "d"} {
		spec.Metadata = append(spec.Metadata, loggerspec.MetadataSource{Attribute: name, Header: name})
		request.Header.Set(name, strings.Repeat("x", 1000))
	}

	for name, test := range map[string]struct {
		source      loggerspec.MetadataSource
		want        string
		wantOmitted string
	}{
		"header":      {loggerspec.MetadataSource{Attribute: "tenant", Header: "Tenant"}, tenant, "d"},
		"field":       {loggerspec.MetadataSource{Attribute: "tenant", Field: "tenant"}, tenant, "d"},
		"fixed value": {loggerspec.MetadataSource{Attribute: "tenant", Value: "acme"}, "acme", ""},
	} {
		policy := loggerspec.DefaultPolicy()
		policy.Amendments.Cluster = []loggerspec.Amendment{{Source: "a", Metadata: []loggerspec.MetadataSource{test.source}}}
		resolved, problems := loggerspec.Resolve(spec, metadata.Object{}, policy)
		if len(problems) > 0 {
			t.Fatalf("%s: %v", name, problems)
		}
		settings, err := agentconfig.ParseSettings(resolved.Marshal())
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		builder := event.NewBuilder(agentconfig.Default().SettingsFor(&settings), event.Pod{})
		body := &event.Body{Data: []byte(`{"tenant":"` + tenant + `"}`), Complete: true}
		e, _ := builder.Request(builder.NewExchange(request, "x", time.Now()), body)

		got, _ := deliveredHeaders(t, e)
		if got["tenant"] != test.want || got["omittedattributes"] != test.wantOmitted {
			t.Errorf("%s: got the tenant %.10q and omittedattributes %q, want %.10q and %q",
				name, got["tenant"], got["omittedattributes"], test.want, test.wantOmitted)
		}
	}
}
