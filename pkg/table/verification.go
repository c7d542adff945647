/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"fmt"
	"time"
)

// Verdict is the outcome of a verification.
type Verdict string

// Values of Verdict.
const (
	// VerdictIntact means that the rows and the files are exactly those that the seals list.
	VerdictIntact Verdict = "intact"
	// VerdictRewritten means that the rows are intact, but that no seal lists some of the files. Their statistics,
	// indexes and additional columns are unchecked, and could mislead a query.
	VerdictRewritten Verdict = "rewritten"
	// VerdictPartial means that nothing was found, but that other servers' seals would be needed to find everything.
	VerdictPartial Verdict = "partial"
	// VerdictEmpty means that nothing was found, but that the server has not written a seal yet.
	VerdictEmpty Verdict = "empty"
	// VerdictLost means that there is no discrepancy, but that the seals count rows as lost in storage.
	VerdictLost Verdict = "lost"
	// VerdictFailed means that there is at least one discrepancy.
	VerdictFailed Verdict = "failed"
)

// Verification is the result of comparing a table's files with its seals.
type Verification struct {
	Verdict Verdict `json:"verdict"`
	// Time is when the verification began.
	Time time.Time `json:"time"`
	RowCounts
	// Discrepancies is sorted by file.
	Discrepancies []Discrepancy `json:"discrepancies"`
	// Rewritten has the sorted names of the files whose SHA-256 no seal lists.
	Rewritten []string `json:"rewritten"`
	// Chains has an entry for each key.
	Chains []ChainSummary `json:"chains"`
	// Erasures has an entry for each seal of an erasure that has not expired, oldest first.
	Erasures []SealedErasure `json:"erasures"`
}

// LostRows returns the number of rows that the seals count as lost in storage.
func (v *Verification) LostRows() (total uint64) {
	for _, chain := range v.Chains {
		for _, day := range chain.IncompleteDays {
			total += day.Losses.Rows()
		}
	}
	return total
}

// RowCounts counts rows by what a verification has found out about them.
type RowCounts struct {
	// Intact rows are present as they were sealed.
	Intact int `json:"intact"`
	// Erased rows are absent, and the seal of an erasure lists them.
	Erased int `json:"erased"`
	// Altered rows have the salt of a sealed row, and another content.
	Altered int `json:"altered"`
	// Missing rows are sealed, and absent without an erasure.
	Missing int `json:"missing"`
	// Added rows are not sealed, or are copies of a row, or are back after their removal.
	Added int `json:"added"`
	// Expired rows were deleted by retention, and still have their seal.
	Expired int `json:"expired"`
	// Unchecked rows are absent or not sealed, which the seals of another server may explain.
	Unchecked int `json:"unchecked,omitempty"`
}

// String returns a line such as "1204 intact, 3 erased, 1 altered, 1 missing, 0 added".
func (c RowCounts) String() string {
	text := fmt.Sprintf("%d intact, %d erased, %d altered, %d missing, %d added",
		c.Intact, c.Erased, c.Altered, c.Missing, c.Added)
	if c.Expired > 0 {
		text += fmt.Sprintf(", %d expired", c.Expired)
	}
	if c.Unchecked > 0 {
		text += fmt.Sprintf(", %d unchecked", c.Unchecked)
	}
	return text
}

// Discrepancy is something that the seals do not explain.
type Discrepancy struct {
	// File names a Parquet file, a seal, a directory of seals, or the directory of the day of rows that are gone.
	File string `json:"file"`
	// Problem describes it, without any value from a row.
	Problem string `json:"problem"`
}

// ChainSummary describes the seals of one key.
type ChainSummary struct {
	// Key is the public key.
	Key string `json:"key"`
	// Seals counts the valid seals that have not expired. If it is 0, the other fields are empty.
	Seals int `json:"seals"`
	// LastSeal is the hash of the last seal, in base64.
	LastSeal string    `json:"last_seal,omitempty"`
	LastKind string    `json:"last_kind,omitempty"`
	LastTime time.Time `json:"last_time,omitzero"`
	// RetainedFrom is the first day, such as 2026-12-21, that has not expired. It is empty if none has.
	RetainedFrom string `json:"retained_from,omitempty"`
	// IncompleteDays has the last sealed counts of each day that has findings, oldest first.
	IncompleteDays []DayCounts `json:"incomplete_days,omitempty"`
}

// SealedErasure is what a seal says about an erasure.
type SealedErasure struct {
	Time   time.Time `json:"time"`
	Rows   int       `json:"rows"`
	Reason string    `json:"reason"`
	// Seal is the name of the seal.
	Seal string `json:"seal"`
}

// Verifier verifies a table in the background. It is safe for concurrent use.
type Verifier interface {
	// Status returns the latest results. The caller must not modify them.
	Status() VerifierStatus
	// Request begins a verification, unless one is running. It does not wait.
	Request()
}

// VerifierStatus is the state of a [Verifier].
type VerifierStatus struct {
	// Last is the last verification that ran to its end, or nil.
	Last *Verification
	// Err says why the last attempt could not run, or is nil.
	Err error
	// IsRunning is true from a request until its result.
	IsRunning bool
}
