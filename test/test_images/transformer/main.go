/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Transformer is a fake KServe transformer. It forwards each request to the predictor and adds the X-Transformed header
// to the response. It accepts the flags that KServe passes to a transformer.
package main

import (
	"cmp"
	"flag"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"time"
)

func main() {
	predictorHost := flag.String("predictor_host", os.Getenv("PREDICTOR_HOST"), "host of the predictor")
	port := flag.String("http_port", cmp.Or(os.Getenv("PORT"), "8080"), "port to listen on")
	modelName := flag.String("model_name", "", "value of the X-Transformed response header")
	flag.String("workers", "", "ignored; accepted for compatibility with KServe")
	flag.Parse()

	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: *predictorHost})
		},
		ModifyResponse: func(resp *http.Response) error {
			resp.Header.Set("X-Transformed", *modelName)
			return nil
		},
	}
	server := &http.Server{Addr: ":" + *port, Handler: proxy, ReadHeaderTimeout: time.Minute}
	log.Fatal(server.ListenAndServe())
}
