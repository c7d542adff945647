/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package objstore_test

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

func TestLocationHasNoCredentialsOrTuning(t *testing.T) {
	for given, want := range map[objstore.Location]objstore.Location{
		{}: {},
		{Bucket: "s3://lake/?region=eu-central-1&use_path_style=true"}: {Bucket: "s3://lake"},
		{Bucket: "s3://lake/ml/sidenote/"}:                             {Bucket: "s3://lake/ml/sidenote"},
		{Bucket: "s3://lake?prefix=ml/sidenote"}:                       {Bucket: "s3://lake/ml/sidenote"},
		{Bucket: "s3://id:secret@lake?endpoint=http://id:secret@minio:9000/"}: {
			Bucket: "s3://lake?endpoint=http://minio:9000",
		},
		{Catalog: "https://id:secret@catalog/api/?token=secret&warehouse=company&s3.secret-access-key=secret"}: {
			Catalog: "https://catalog/api?warehouse=company&namespace=sidenote",
		},
		{Catalog: "https://catalog?namespace=prod&scope=all"}: {Catalog: "https://catalog?namespace=prod"},
	} {
		if got, err := objstore.NewLocation(given.Bucket, given.Catalog); got != want || err != nil {
			t.Errorf("%+v: got %+v, %v, want %+v", given, got, err, want)
		}
	}
}
