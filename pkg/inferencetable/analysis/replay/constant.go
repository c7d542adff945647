/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"fmt"
	"hash/fnv"
	"hash/maphash"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

var hashSeed = maphash.MakeSeed()

// RouteID returns a hash of an exchange's namespace, service and path, so that stored reports need not quote the path.
func RouteID(x *table.Exchange) string {
	hash := fnv.New64a()
	fmt.Fprintf(hash, "%q %q %q", x.Namespace, x.Service, x.Path)
	return fmt.Sprintf("%016x", hash.Sum64())
}

// remainder describes what is left of a recorded response without its ignored fields.
type remainder struct {
	exists  bool
	isEmpty bool
	hash    uint64
}

func newRemainder(tree any) remainder {
	fields, isObject := tree.(map[string]any)
	// fmt sorts the keys of a map, and unlike JSON accepts NaN.
	hash := maphash.String(hashSeed, fmt.Sprint(tree))
	return remainder{exists: true, isEmpty: isObject && len(fields) == 0, hash: hash}
}

// routeOutputs detects a route whose responses differ only in the ignored fields. For example,
// {"task_id":"7f","status":"queued"} without task_id is the same for any request, and for any model.
type routeOutputs struct {
	count          int
	firstRemainder remainder
	firstRequest   uint64
	outputsDiffer  bool
	requestsDiffer bool
}

// add records whether a compared result's request and output differ from the first ones on this route.
func (r *routeOutputs) add(result Result) {
	remainder := result.Difference.remainder
	request := maphash.Bytes(hashSeed, result.Recorded.RequestBody().Data)
	if r.count == 0 {
		r.firstRemainder = remainder
		r.firstRequest = request
	}
	r.count++
	r.outputsDiffer = r.outputsDiffer || remainder != r.firstRemainder || result.Difference.Share > 0
	r.requestsDiffer = r.requestsDiffer || request != r.firstRequest
}

// isConstant reports whether the route's responses say nothing about the model once the ignored fields are removed:
// they are all equal, and either they are empty or the requests differed.
func (r *routeOutputs) isConstant() bool {
	return r.firstRemainder.exists && !r.outputsDiffer && (r.requestsDiffer || r.firstRemainder.isEmpty)
}
