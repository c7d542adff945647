/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package erasure defines an erasure ([Request], [Result]). [Table] erases what goes with its matches:
//
//   - their scores;
//   - the other half of each whose events were not joined;
//   - the exchanges that are derived from them;
//   - the GETs of their responses;
//   - the inner hops of derived exchanges, and of all matches of an erasure by user or session.
//
// It only reports the other hops of its matches, and the other turns of their conversations and stored histories.
//
// Clients choose the IDs of these links, so nothing is erased in another namespace or team. Whatever depends on a row
// is erased before that row, so that a second run finds all that an interrupted one has left.
package erasure
