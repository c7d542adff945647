/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
)

// routePathPattern requires at least 22 characters, the length of 128 random bits in base64.
var routePathPattern = regexp.MustCompile(`^/[A-Za-z0-9_-]{22,}$`)

// Routes admits the senders that know a secret path. Each path names the namespaces that it may carry.
type Routes struct {
	// AreRemembered means that the routes come from an earlier run. Whatever has reset the server's settings may have reset
	// the path of its Trigger too, so the sender of an event at / is asked to retry, which it would not do after a 403.
	AreRemembered bool

	// grants is keyed by the hash of a path, so the time that a lookup takes says nothing about any path.
	grants map[[sha256.Size]byte]grant
}

// ParseRoutes parses one route per line, and skips empty lines and those that begin with #:
//
//	NAME /SECRET NAMESPACE[,NAMESPACE...]
//	NAME /SECRET *
//
// NAME appears in the log. It is an error if there is no route. Errors name a line, but do not repeat its content.
func ParseRoutes(text string) (*Routes, error) {
	routes := &Routes{grants: make(map[[sha256.Size]byte]grant)}
	for i, line := range strings.Split(text, "\n") {
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		if err := routes.add(fields); err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	if len(routes.grants) == 0 {
		return nil, errors.New("there is no route: add a line NAME /SECRET NAMESPACES")
	}
	return routes, nil
}

func (r *Routes) add(fields []string) error {
	if len(fields) != 3 || !namespacePattern.MatchString(fields[0]) {
		return errors.New("must be NAME /SECRET NAMESPACES, with a NAME of lowercase letters, digits and dashes")
	}
	name, path, namespaces := fields[0], fields[1], fields[2]
	if !routePathPattern.MatchString(path) {
		return errors.New("the path must be a slash and at least 22 random letters, digits, dashes or underscores")
	}
	key := sha256.Sum256([]byte(path))
	if _, exists := r.grants[key]; exists {
		return errors.New("an earlier route has the same path: give each route its own")
	}
	g, err := newGrant("the route "+name, "--routes (routes.namespaces in the chart)", namespaces)
	if err != nil {
		return err
	}
	r.grants[key] = g
	return nil
}

// contains reports whether a route has the given path. r may be nil.
func (r *Routes) contains(path string) bool {
	if r == nil {
		return false
	}
	_, exists := r.grants[sha256.Sum256([]byte(path))]
	return exists
}

// authenticate returns the grant of a request's path, or a *refusalError.
func (r *Routes) authenticate(request *http.Request) (grant, error) {
	g, exists := r.grants[sha256.Sum256([]byte(request.URL.Path))]
	if !exists {
		status := http.StatusForbidden
		if r.AreRemembered && request.URL.Path == "/" {
			status = http.StatusServiceUnavailable
		}
		return grant{}, &refusalError{
			status:  status,
			reason:  reasonRoute,
			message: "unknown route: end the sender's URL, or the Trigger's subscriber.uri, with a path from --routes",
		}
	}
	return g, nil
}
