/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

// anyNamespace is the list of namespaces that allows all of them.
const anyNamespace = "*"

var namespacePattern = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

// grant names the namespaces whose events a sender may deliver. The zero value allows none.
type grant struct {
	// holder names the route or the OIDC subject to which the grant applies. It is safe to log.
	holder string
	// flag is the command-line flag that configures the grant. Error messages name it.
	flag       string
	namespaces []string
	allowsAny  bool
}

// unrestricted is the grant of every sender if there are neither routes nor OIDC.
var unrestricted = grant{allowsAny: true}

// newGrant parses a list of namespaces that is separated by commas, or "*". Its error does not repeat the list.
func newGrant(holder, flag, list string) (grant, error) {
	g := grant{holder: holder, flag: flag, allowsAny: list == anyNamespace}
	if g.allowsAny {
		return g, nil
	}
	for namespace := range strings.SplitSeq(list, ",") {
		if !namespacePattern.MatchString(namespace) {
			return grant{}, errors.New("the namespaces must be Kubernetes names that are separated by commas, or *")
		}
		if !slices.Contains(g.namespaces, namespace) {
			g.namespaces = append(g.namespaces, namespace)
		}
	}
	return g, nil
}

// team returns the name to which the memory budget charges an event, based only on its headers. The team header is used
// only if the sender may write to every namespace. Other senders must not gain memory by inventing team names.
func (g grant) team(header http.Header, teamBy string) string {
	namespace, _ := g.admit(header.Get("Ce-Namespace"))
	team := g.holder + "/" + namespace
	if g.allowsAny && teamBy != "" {
		team += "/" + header.Get("Ce-"+teamBy)
	}
	return team
}

// admit returns the namespace in which to store an event. claimed is the event's namespace attribute, or "".
func (g grant) admit(claimed string) (string, *refusalError) {
	var message string
	switch {
	case g.allowsAny || slices.Contains(g.namespaces, claimed):
		return claimed, nil
	case claimed == "" && len(g.namespaces) == 1:
		return g.namespaces[0], nil
	case claimed == "":
		message = fmt.Sprintf("%s carries several namespaces, and the event specifies none: set its attribute namespace",
			g.holder)
	case !namespacePattern.MatchString(claimed):
		// The value is untrusted, so it is not logged.
		message = fmt.Sprintf("%s may not carry the event's namespace, which is no Kubernetes name: "+
			"correct its attribute namespace", g.holder)
	default:
		message = fmt.Sprintf("%s may not carry the namespace %s: if it should, add the namespace to it in %s",
			g.holder, claimed, g.flag)
	}
	return "", &refusalError{status: http.StatusForbidden, reason: reasonNamespace, holder: g.holder, message: message}
}
