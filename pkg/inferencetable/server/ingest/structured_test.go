/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"net/http"
	"testing"
)

func TestNullBesideTheDataIsIgnored(t *testing.T) {
	const attributes = `"specversion":"1.0","id":"1","source":"a","type":"b","datacontenttype":"application/json"`
	header := http.Header{"Content-Type": {"application/cloudevents+json"}}
	for data, want := range map[string]string{
		`"data":[1],"data_base64":null`:    "[1]",
		`"data_base64" : null, "data":[1]`: "[1]",
		`"data_base64":"WzFd","data":null`: "[1]",
		`"data":null,"data_base64":"WzFd"`: "[1]",
		`"data_base64":null`:               "",
	} {
		for _, body := range []string{"{" + attributes + "," + data + "}", "{" + data + "," + attributes + "}"} {
			event, err := parseEvent(header, []byte(body))
			if err != nil || string(event.Data()) != want || len(event.Extensions()) > 0 {
				t.Errorf("%s: got %v and the error %v, want only the data %q", body, event, err, want)
			}
		}
	}
}
