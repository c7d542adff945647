/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"fmt"
	"maps"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
)

func TestEraseCountsRowsWithARedactedValue(t *testing.T) {
	t.Parallel()
	for filter, want := range map[string]int{
		"customer=ada@example.com":                 2,
		"customer=ada@example.com plan=free":       1,
		"customer=ada@example.com knee --since 1h": 1,
		"customer=ada@example.com pin=1":           2,
		"session_id=ada@example.com":               2,
		"pin=1":                                    2,
		"customer=ada@example.com service=other":   0,
		"customer=ada@example.com --until 1h":      0,
		"customer=ada@example.com plan=trial":      0,
		"plan=free":                                0,
		"--where customer=<EMAIL_ADDRESS>":         0,
	} {
		t.Run(filter, func(t *testing.T) {
			source := clitest.NewServerWith(t, func(options *embedded.Options) {
				options.Redact.Values = []string{"email"}
				options.Redact.Names = []string{"pin"}
			})
			model := sidecar{t: t, server: source, service: "llm", agent: "llm", isLost: func() bool { return false }}
			for _, row := range []struct{ text, customer, plan, pin string }{
				{"knee", "ada@example.com", "free", "1"},
				{"hip", "crm/bob@example.com", "paid", "2"},
				{"toe", "<none>", "trial", ""},
			} {
				for _, kind := range []string{"request", "response"} {
					model.send(kind, row.text, time.Now(), `"`+row.text+`"`, map[string]string{
						"customer": row.customer, "sessionid": row.customer, "plan": row.plan, "pin": row.pin,
						"bodyattributes": "customer=customer&sessionid=customer&pin=pin", "sampledrate": "10",
					})
				}
			}

			// The first run reads the head, and the second one the files.
			for range 2 {
				result := cli.Run(t, "erase --yes --max-delete=99 --from "+source.URL+" "+filter)
				if want == 0 {
					clitest.CheckResult(t, result, 0)
					continue
				}
				clitest.CheckResult(t, result, 1, fmt.Sprintf("Kept %d request", want))
				find := regexp.MustCompile(`find --from .*`).FindString(result.String())
				clitest.CheckResult(t, cli.Run(t, strings.ReplaceAll(find, "'", "")), 0, fmt.Sprintf("%d of %[1]d request", want))
			}
		})
	}
}

func TestAttributeFromAListIsRedactedLikeItsElement(t *testing.T) {
	t.Parallel()
	const body = `{"columns":["ssn","country"],"data":[["078","de"]]}`
	attributes := map[string]string{
		"team": "risk", "person": "078", "country": "de", "bodyattributes": "person=data.0.0&country=data.0.1",
	}
	for request, wantCountry := range map[string]string{body: "de", "": "***"} {
		source := clitest.NewServerWith(t, func(options *embedded.Options) { options.Redact.Names = []string{"ssn"} })
		model := sidecar{t: t, server: source, service: "llm", agent: "llm", isLost: func() bool { return false }}
		ofRequest := maps.Clone(attributes)
		if request == "" {
			ofRequest["omitted"] = "size"
		}
		model.send("request", "a", time.Now(), request, ofRequest)
		model.send("response", "a", time.Now(), "{}", attributes)

		result := cli.Run(t, "erase --yes person=078 --where country="+wantCountry+" --from "+source.URL)
		clitest.CheckResult(t, result, 1, "Kept 1 request", "country="+wantCountry, "person=***")
	}
}

func TestThreadDoesNotHideAMaskedSession(t *testing.T) {
	t.Parallel()
	for session, wantStatus := range map[string]int{"s1": 1, "": 0} {
		source := clitest.NewServerWith(t, func(options *embedded.Options) { options.Redact.Names = []string{"chat"} })
		model := sidecar{t: t, server: source, service: "llm", agent: "llm", isLost: func() bool { return false }}
		for _, kind := range []string{"request", "response"} {
			model.send(kind, "a", time.Now(), "{}", map[string]string{
				"sessionid": session, "threadid": "t1", "bodyattributes": "sessionid=chat",
			})
		}
		clitest.CheckResult(t, cli.Run(t, "erase --yes session_id=s1 --from "+source.URL), wantStatus)
	}
}

func TestEraseCountsRowsWhoseIDTheSidecarRedacted(t *testing.T) {
	t.Parallel()
	for filter, want := range map[string]string{
		"user_id=ada@example.com":               "2 requests whose user_id the sidecar has redacted",
		"userid=ada@example.com":                "take userid from a header",
		"session_id=s1":                         "1 request whose session_id the sidecar has redacted",
		"user_id=ada@example.com service=other": "",
		"user_id=ada@example.com --until 1h":    "",
	} {
		source := clitest.NewServerWith(t, func(*embedded.Options) {})
		model := sidecar{t: t, server: source, service: "llm", agent: "llm", isLost: func() bool { return false }}
		for id, row := range map[string]struct{ user, redacted, header string }{
			"whole":       {user: "<EMAIL_ADDRESS>", redacted: "data,userid"},
			"part":        {user: "crm/<EMAIL_ADDRESS>", redacted: "data,sessionid,userid"},
			"from header": {user: "<EMAIL_ADDRESS>", redacted: "data", header: "bob"},
			"intact":      {user: "<admin>", redacted: "data"},
		} {
			request := fmt.Sprintf(`{"model":"m","user":%q,"messages":[{"role":"user","content":"Hi"}]}`, row.user)
			model.send("request", id, time.Now(), request, map[string]string{"sidenoteredacted": row.redacted, "userid": row.header})
			model.send("response", id, time.Now(), "{}", nil)
		}
		for where, count := range map[string]int{
			"redacted=true": 4, "request_redacted=true": 4, "user_id=(any)": 2, "user_id=<admin>": 1, "redacted.userid=true": 2,
		} {
			clitest.CheckResult(t, cli.Run(t, "find --from "+source.URL+" --where "+where), 0, fmt.Sprintf("%d of %[1]d request", count))
		}

		// The first run reads the head, and the second one the files.
		for range 2 {
			result := cli.Run(t, "erase --yes --allow-anonymous all --from "+source.URL+" "+filter)
			if want == "" {
				clitest.CheckResult(t, result, 0)
			} else {
				clitest.CheckResult(t, result, 1, want)
			}
		}
	}
}
