/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// Claims are the user and the session that a request names. The values are the same as in [Identity].
type Claims struct {
	User, Session Claim
}

// Claim is a value of at most 1 KiB, and the field that holds it, such as metadata.user_id. It is zero without a value.
type Claim struct {
	Field, Value string
}

var standsFor = map[string]string{cloudevent.BodyUserID: cloudevent.UserID, cloudevent.BodySessionID: cloudevent.SessionID}

// StandsFor returns the attribute whose rules apply to the named one. For most, that is the attribute itself.
func StandsFor(attribute string) string {
	return cmp.Or(standsFor[attribute], attribute)
}

func newClaim(field, value string) Claim {
	if value == "" || value == jsonview.Ellipsis {
		return Claim{}
	}
	return Claim{Field: field, Value: value}
}

// RequestClaims returns the user and the session that a request names. It ignores fields that are truncated.
func (d Decoder) RequestClaims(body Body) Claims {
	if body = body.InUTF8(); body.IsForm() {
		return Claims{User: newClaim("user", formLabel(jsonview.View(body.Data), "user"))}
	}
	if d.isImageRequest() || (d.NamesModel && d.Family() != FamilyLLM && d.Family() != FamilyAIAgent) {
		return openAIStyle{}.readClaims(jsonview.Parse(body.Data))
	}
	return d.protocol.readClaims(jsonview.Parse(body.Data))
}

// isImageRequest recognises OpenAI's Images API by path. The body is ambiguous, because "model" is optional.
func (d Decoder) isImageRequest() bool {
	return hasAnySuffix(d.Path, "/images/generations", "/images/edits")
}

// lettaDefaultUser is the user that Letta 0.16 sends for everybody, unless its caller names one.
const lettaDefaultUser = "user-00000000-0000-4000-8000-000000000000"

// SessionInUser returns the session within a user's ID, if that ID is a JSON object. Claude Code 2.1 writes one, such
// as {"device_id":"5e","account_uuid":"","session_id":"c4"}.
func SessionInUser(value string) (session gjson.Result, isObject bool) {
	if !gjson.Parse(value).IsObject() {
		return gjson.Result{}, false
	}
	return gjson.Get(value, "session_id"), true
}

// NormalizeUser returns the user that a request's claim names, or "" if it names nobody, as Letta's default does. An ID
// with a [SessionInUser] would make each session another user, so its user is its account, or else its device.
func NormalizeUser(value string) string {
	if value == lettaDefaultUser {
		return ""
	}
	if session, _ := SessionInUser(value); !session.Exists() || !jsonview.IsValid(value) {
		return value
	}
	return jsonview.Label(jsonview.FirstField(gjson.Parse(value), "account_uuid", "device_id"))
}

// userFields are in the order of precedence. A gateway that translates to OpenAI's API may copy metadata.user_id to user.
var userFields = [...]string{"user", "safety_identifier", "metadata.user_id"}

// UserPaths returns the fields that can name a user.
func UserPaths() []string {
	return slices.Clone(userFields[:])
}

// ReadUser returns the user that the [UserPaths] of JSON name, whatever its protocol.
func ReadUser(data []byte) Claim {
	return openAIStyle{}.readClaims(jsonview.Parse(data)).User
}

// NumericUser returns the string that can take the place of a number or a literal at one of the [UserPaths], so that
// the body names the same user. A string would take precedence over a later field that names user.
func NumericUser(path, literal string, user Claim) string {
	number := gjson.Parse(literal)
	switch {
	case number.Type != gjson.Number:
		return ""
	case slices.Index(userFields[:], user.Field) > slices.Index(userFields[:], path):
		return user.Value
	default:
		return numericID(number)
	}
}

// UserFields collects the top-level fields that can name the end user of an LLM.
type UserFields struct {
	// values are in the order of userFields.
	values [len(userFields)]gjson.Result
	// Request is the JSON that has the fields. It may be truncated.
	Request string
}

// Read notes a top-level field of the request.
func (u *UserFields) Read(name string, value gjson.Result) {
	if name == "metadata" {
		u.values[len(u.values)-1] = jsonview.Lookup(value, "user_id")
	} else if i := slices.Index(userFields[:len(userFields)-1], name); i >= 0 {
		u.values[i] = value
	}
}

// numericID spells a whole number as an integer, so that one user has one ID. pandas writes the IDs of a column with
// gaps as 12345678.0, and Java as 1.2345678E7.
func numericID(number gjson.Result) string {
	const maxExact = 1 << 53
	if number.Num == math.Trunc(number.Num) && math.Abs(number.Num) < maxExact {
		return strconv.FormatInt(int64(number.Num), 10)
	}
	return strings.Clone(strings.TrimSuffix(number.Raw, ".0"))
}

// Claim returns the user that the fields name. Any string takes precedence over a mask, and a mask over a number.
func (u *UserFields) Claim() Claim {
	var masked, number Claim
	for i, value := range u.values {
		if claim := newClaim(userFields[i], NormalizeUser(jsonview.Label(value))); claim.Value == Mask {
			masked = cmp.Or(masked, claim)
		} else if claim != (Claim{}) {
			return claim
		}
		// A number at the very end may have lost digits, and would then name another user.
		if value.Type == gjson.Number && len(value.Raw) <= jsonview.MaxLabelBytes &&
			!strings.HasSuffix(u.Request, value.Raw) && gjson.Valid(value.Raw) {
			number = cmp.Or(number, newClaim(userFields[i], numericID(value)))
		}
	}
	return cmp.Or(masked, number)
}

// formLabel returns the value of a multipart form's field, or "" if it is long or truncated. Of repeated fields, the
// last counts, as in FastAPI. It ignores files.
func formLabel(form, name string) string {
	var last bodyparse.Span
	for part := range bodyparse.FormParts(form) {
		if part.Name == name && !part.IsFile {
			last = part.Content
		}
	}
	if last.End == len(form) || len(last.In(form)) > jsonview.MaxLabelBytes {
		return ""
	}
	return strutil.ValidUTF8(strings.Clone(last.In(form)))
}
