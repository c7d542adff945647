/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"regexp"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"gocloud.dev/gcerrors"
	"google.golang.org/api/googleapi"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	archivedReason = "it is archived: move it to a storage class that can be read at once"
	keyReason      = "its encryption key is disabled or gone: enable the key"
)

// lastingRefusals maps the error codes with which a cloud refuses one object for good to their reasons. Any other code,
// such as AccessDenied, can concern the whole storage. The codes are from the error references of S3, KMS, Cloud
// Storage's XML API and Azure Blob Storage.
var lastingRefusals = map[string]string{
	"InvalidObjectState":            archivedReason,
	"KMS.DisabledException":         keyReason,
	"KMS.KMSInvalidStateException":  keyReason,
	"KMS.NotFoundException":         keyReason,
	"CloudKmsDisabledKey":           keyReason,
	"CloudKmsDecryptionKeyNotFound": keyReason,
	"BlobArchived":                  archivedReason,
	"BlobBeingRehydrated":           archivedReason,
	"KeyVaultEncryptionKeyNotFound": keyReason,
}

// googleCodePattern finds the code in the error of a download, which Google's SDK leaves undecoded.
var googleCodePattern = regexp.MustCompile(`<Code>(\w+)</Code>`)

// errorCode returns the code in a cloud's error response, or "" if there is none.
func errorCode(err error) string {
	if amazon, isAmazon := errors.AsType[smithy.APIError](err); isAmazon {
		return amazon.ErrorCode()
	}
	if azure, isAzure := errors.AsType[*azcore.ResponseError](err); isAzure {
		return azure.ErrorCode
	}
	if google, isGoogle := errors.AsType[*googleapi.Error](err); isGoogle {
		if match := googleCodePattern.FindStringSubmatch(google.Body); match != nil {
			return match[1]
		}
	}
	return ""
}

// isNotFound reports whether the cloud has said that an object does not exist. gocloud.dev 0.50 also gives the code
// NotFound to Google's 403 Forbidden, and to a failed lookup of Azure's host name.
func isNotFound(err error) bool {
	google, isGoogle := errors.AsType[*googleapi.Error](err)
	isForbidden := isGoogle && google.Code == http.StatusForbidden
	_, isUnresolved := errors.AsType[*net.DNSError](err)
	return gcerrors.Code(err) == gcerrors.NotFound && !isForbidden && !isUnresolved
}

// Send calls [objstore.Send] for a request to a cloud.
func Send[T any](ctx context.Context, request func() (T, error)) (T, error) {
	return objstore.Send(ctx, isThrottled, request)
}

// send is like [Send] for a request without a response.
func send(ctx context.Context, request func() error) error {
	_, err := Send(ctx, func() (any, error) { return nil, request() })
	return err
}

// isThrottled reports whether S3 or Azure has asked for fewer requests. Google's SDK retries until the deadline.
func isThrottled(err error) bool {
	var status int
	if amazon, isAmazon := errors.AsType[*smithyhttp.ResponseError](err); isAmazon {
		status = amazon.HTTPStatusCode()
	} else if azure, isAzure := errors.AsType[*azcore.ResponseError](err); isAzure {
		status = azure.StatusCode
	}
	return status == http.StatusServiceUnavailable || status == http.StatusTooManyRequests
}

// isConditionFailed reports whether a cloud may have refused a write for its condition. That proves nothing about the
// object: gocloud.dev gives the same code to S3's 409 for overlapping requests, and to Google's 412 for a policy.
func isConditionFailed(err error) bool {
	return gcerrors.Code(err) == gcerrors.FailedPrecondition
}

func writeError(err error) error {
	if err == nil {
		return nil
	}
	return unavailable(err)
}

func readError(err error) error {
	if isNotFound(err) {
		return fmt.Errorf("%w: %w", table.ErrNotFound, err)
	}
	return unavailable(err)
}

func replacedError(name string) error {
	return fmt.Errorf("%s was replaced: %w", name, table.ErrNotFound)
}

func unavailable(err error) error {
	return fmt.Errorf("%w: %w", table.ErrUnavailable, err)
}
