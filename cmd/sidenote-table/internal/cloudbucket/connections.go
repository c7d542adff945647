/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket

import (
	"net/http"

	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"gocloud.dev/blob"
)

// maxIdleConnections sizes the HTTP connection pool for parallel queries and a flush. The SDKs default to 2 to 10.
const maxIdleConnections = 128

// init enlarges the SDKs' connection pools. The settings are global, and must be made before any client exists.
func init() {
	blob.DefaultURLMux().SetOptions(&blob.URLOpenerOptions{
		ConfigureHTTPTransport: func(_ string, transport *http.Transport) {
			transport.MaxIdleConns = maxIdleConnections
			transport.MaxIdleConnsPerHost = maxIdleConnections
		},
	})
	// iceberg-go 0.7.0 builds its own S3 clients, which fall back to these defaults if AWS_CA_BUNDLE is set.
	awshttp.DefaultHTTPTransportMaxIdleConns = maxIdleConnections
	awshttp.DefaultHTTPTransportMaxIdleConnsPerHost = maxIdleConnections
}
