/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/rowfilter"
)

// DayPrefix begins the name of every file with recorded exchanges. It is Hive's notation, so DuckDB, Spark and Polars
// read only the days that a query asks for.
const DayPrefix = "day="

const (
	extension    = ".parquet"
	anyDayPrefix = DayPrefix + "any/"
	clockLayout  = "150405"

	second = table.Timestamp(time.Second / time.Microsecond)
	day    = 24 * 60 * 60 * second
)

var (
	allTimes = table.TimeRange{Min: math.MinInt64, Max: math.MaxInt64}

	partitionedPattern = regexp.MustCompile(`^([a-z0-9-]+)(?:\.([a-z0-9-]+)_([a-z0-9-]+))?(?:\.m([0-9]{4}))?` +
		`\.([0-9]{6})-([0-9]{6})\.([0-9a-f-]{36})\.parquet$`)
	compactedPattern = regexp.MustCompile(`^([^/]+)\.[0-9a-f]{32}\.parquet$`)
)

// Kind says where a file comes from.
type Kind int

// Values of Kind.
const (
	// KindFlushed is a block that a flush wrote: day=2026-12-21/NAMESPACE[.TEAM].FIRST-LAST.SEGMENT.parquet. TEAM is
	// ATTRIBUTE_VALUE, and is present if the table had --team-by. FIRST and LAST are times of day in UTC, as HHMMSS.
	KindFlushed Kind = iota + 1
	// KindMerged is a block into which a table server has merged its blocks of one partition:
	// day=2026-12-21/NAMESPACE[.TEAM].mCOUNT.FIRST-LAST.SEGMENT.parquet. It has the rows of COUNT segments, of which
	// SEGMENT is the newest. The name sorts after the names of all its inputs. So if an input is deleted while the bucket
	// is being listed, the listing still reaches the merged block.
	KindMerged
	// KindCompacted is a file into which another engine merged the blocks of an Iceberg table. The catalog makes up
	// its name: day=2026-12-21/TABLE.HASH.parquet, or day=any/TABLE.HASH.parquet if its partition does not tell the day.
	KindCompacted
	// KindForeign is any other Parquet file in a day= directory, such as one that a user copied there.
	KindForeign
)

// Name is the name of a file in a bucket, together with what it reveals about the rows. Names are comparable.
type Name struct {
	text  string
	kind  Kind
	times table.TimeRange

	// These fields are set for KindFlushed and KindMerged. The strings are encoded by slug. teamBy and team are empty
	// without --team-by.
	segment     uuid.UUID
	numSegments int
	namespace   string
	teamBy      string
	team        string

	// catalogTable is the name of the file's Iceberg table. It is set only for KindCompacted.
	catalogTable string
}

// NewName returns the name of the block that holds a segment's rows of one partition. times must be within the
// partition's day. Equal arguments give equal names, so a repeated flush cannot duplicate rows.
func NewName(partition Partition, times table.TimeRange, segment uuid.UUID) Name {
	name := Name{
		kind:        KindFlushed,
		times:       table.TimeRange{Min: truncate(times.Min, second), Max: truncate(times.Max, second) + second - 1},
		segment:     segment,
		numSegments: 1,
		namespace:   namespaceSlug(partition.Namespace),
	}
	if partition.TeamBy != "" {
		name.teamBy = slug(partition.TeamBy)
		name.team = teamSlug(partition.Team)
	}
	return name.withText()
}

// withText fills in the text of a flushed or merged block's name from its other fields.
func (n Name) withText() Name {
	prefix := n.Partition()
	if n.kind == KindMerged {
		prefix += fmt.Sprintf(".m%04d", n.numSegments)
	}
	n.text = fmt.Sprintf("%s.%s-%s.%s%s",
		prefix, n.times.Min.Time().Format(clockLayout), n.times.Max.Time().Format(clockLayout), n.segment, extension)
	return n
}

// NewCompactedName derives a name for a file that another engine wrote to an Iceberg table, from the file's location.
// midnight is the start of its rows' UTC day, or the zero time if the day is unknown.
func NewCompactedName(catalogTable string, midnight time.Time, location string) Name {
	directory := anyDayPrefix
	if !midnight.IsZero() {
		directory = DayPrefix + midnight.Format(time.DateOnly) + "/"
	}
	hash := sha256.Sum256([]byte(location))
	return Name{
		text:         directory + catalogTable + "." + hex.EncodeToString(hash[:16]) + extension,
		kind:         KindCompacted,
		times:        DirectoryTimes(directory),
		catalogTable: catalogTable,
	}
}

// ParseName is the inverse of [Name.String]. It accepts every name that begins with [DayPrefix] and ends in ".parquet",
// so that no such file is silently left out of a query or an erasure. The error matches [table.ErrInvalid].
func ParseName(text string) (Name, error) {
	if !strings.HasPrefix(text, DayPrefix) || !strings.HasSuffix(text, extension) {
		return Name{}, table.Invalidf("invalid file name %.200q: must be day=DATE/FILE.parquet", text)
	}

	directory, file, _ := strings.Cut(text, "/")
	times := DirectoryTimes(directory)
	if times != allTimes {
		if name, isPartitioned := parsePartitionedName(text, file, times.Min); isPartitioned {
			return name, nil
		}
	}
	if times != allTimes || directory+"/" == anyDayPrefix {
		if parts := compactedPattern.FindStringSubmatch(file); parts != nil {
			return Name{text: text, kind: KindCompacted, times: times, catalogTable: parts[1]}, nil
		}
	}
	return Name{text: text, kind: KindForeign, times: times}, nil
}

// DirectoryTimes bounds the times in a directory such as "day=2026-12-21/", whose slash is optional. The bounds include
// every time if the name has no date.
func DirectoryTimes(directory string) table.TimeRange {
	date, err := time.Parse(time.DateOnly, strings.TrimSuffix(strings.TrimPrefix(directory, DayPrefix), "/"))
	if err != nil {
		return allTimes
	}
	midnight := table.NewTimestamp(date)
	return table.TimeRange{Min: midnight, Max: midnight + day - 1}
}

func parsePartitionedName(text, file string, midnight table.Timestamp) (Name, bool) {
	parts := partitionedPattern.FindStringSubmatch(file)
	if parts == nil {
		return Name{}, false
	}
	first, isFirstValid := parseClock(parts[5])
	last, isLastValid := parseClock(parts[6])
	segment, err := uuid.Parse(parts[7])
	if !isFirstValid || !isLastValid || first > last || err != nil {
		return Name{}, false
	}
	name := Name{
		text:        text,
		kind:        KindFlushed,
		times:       table.TimeRange{Min: midnight + first, Max: midnight + last + second - 1},
		segment:     segment,
		numSegments: 1,
		namespace:   parts[1],
		teamBy:      parts[2],
		team:        parts[3],
	}
	if parts[4] != "" {
		name.kind = KindMerged
		name.numSegments, _ = strconv.Atoi(parts[4]) // The pattern has only digits.
	}
	return name, true
}

// parseClock returns the time since midnight.
func parseClock(text string) (table.Timestamp, bool) {
	clock, err := time.Parse(clockLayout, text)
	return table.Timestamp(clock.Hour()*3600+clock.Minute()*60+clock.Second()) * second, err == nil
}

// String returns the name of the object in the bucket.
func (n Name) String() string {
	return n.text
}

// Kind returns where the file comes from.
func (n Name) Kind() Kind {
	return n.kind
}

// IsPartitioned reports whether this is a flushed or merged block, all of whose rows are of one [Partition].
func (n Name) IsPartitioned() bool {
	return n.kind == KindFlushed || n.kind == KindMerged
}

// Partition returns the name prefix that all blocks of this day, namespace and team share, such as
// day=2026-12-21/NAMESPACE[.TEAM]. It requires [Name.IsPartitioned].
func (n Name) Partition() string {
	prefix := DayPrefix + n.times.Min.Time().Format(time.DateOnly) + "/" + n.namespace
	if n.teamBy != "" {
		prefix += "." + n.teamBy + "_" + n.team
	}
	return prefix
}

// Tenant returns the namespace, the team attribute and the team, as the file name encodes them. They are empty unless
// [Name.IsPartitioned], and the last two also if the table had no --team-by.
func (n Name) Tenant() (namespace, teamBy, team string) {
	return n.namespace, n.teamBy, n.team
}

// Directory returns the first element of the name, such as "day=2026-12-21/".
func (n Name) Directory() string {
	return strings.SplitAfterN(n.text, "/", 2)[0]
}

// TimeRange bounds the times in the file: to the second for a flushed or merged block, to the day for a foreign file,
// and not at all for a file without a day.
func (n Name) TimeRange() table.TimeRange {
	return n.times
}

// Day returns the midnight, in UTC, that begins the file's day. It returns false if the file can have rows of any day.
func (n Name) Day() (time.Time, bool) {
	if n.times == allTimes {
		return time.Time{}, false
	}
	return truncate(n.times.Min, day).Time(), true
}

// NumSegments returns how many head segments the rows are from. It is 0 unless [Name.IsPartitioned].
func (n Name) NumSegments() int {
	return n.numSegments
}

// Segment returns the ID of the head segment that the block was flushed from, or of the newest segment in a merged
// block. It is [uuid.Nil] for other kinds.
func (n Name) Segment() uuid.UUID {
	return n.segment
}

// CatalogTable returns the name of the Iceberg table that the file belongs in. Each team has its own, which consists of
// lower-case letters, digits and inner underscores. Rows without a team and foreign files belong in "without_team".
func (n Name) CatalogTable() string {
	team := noTeam
	switch {
	case n.kind == KindCompacted:
		return n.catalogTable
	case n.teamBy != "":
		team = n.team
	case n.IsPartitioned() && n.namespace != noNamespace:
		team = n.namespace
	}
	return strings.ReplaceAll(team, "-", "_")
}

// TeamTable returns the [Name.CatalogTable] of a team's new blocks.
func TeamTable(team string) string {
	return strings.ReplaceAll(teamSlug(team), "-", "_")
}

// MayMatch returns false if the name proves that no row of the file matches.
func (n Name) MayMatch(matcher *rowfilter.Matcher) bool {
	if !n.times.Overlaps(matcher.TimeRange()) {
		return false
	}
	if !n.IsPartitioned() {
		return true
	}

	filter := matcher.Filter()
	for name, values := range filter.Where {
		field := table.ParseField(name)
		if field.Columns[0] == table.NamespaceColumn && !slices.ContainsFunc(values, n.hasNamespace) {
			return false
		}
		mayHave := func(value string) bool { return n.mayHaveAttribute(field.MetadataKey, value) }
		if field.IsMetadata() && !slices.ContainsFunc(values, mayHave) {
			return false
		}
	}

	scope := filter.Scope
	switch {
	case scope == nil:
		return true
	case scope.TeamBy == "":
		return slices.ContainsFunc(scope.Teams, n.hasNamespace)
	default:
		return slices.ContainsFunc(scope.Teams, func(team string) bool {
			return n.mayHaveAttribute(scope.TeamBy, team)
		})
	}
}

// IsOfOtherTeam reports whether this is a compacted file in the Iceberg table of a team that the filter excludes.
// teamBy is the current team attribute. Unlike [Name.MayMatch] this is no proof, because the attribute may have
// changed.
func (n Name) IsOfOtherTeam(filter table.Filter, teamBy string) bool {
	if n.kind != KindCompacted {
		return false
	}
	isOwner := func(team string) bool { return TeamTable(team) == n.catalogTable }
	if scope := filter.Scope; scope != nil && scope.TeamBy == teamBy && !slices.ContainsFunc(scope.Teams, isOwner) {
		return true
	}
	for name, values := range filter.Where {
		field := table.ParseField(name)
		isTeam := field.IsMetadata() && field.MetadataKey == teamBy
		if teamBy == "" {
			isTeam = field.Columns[0] == table.NamespaceColumn
		}
		if isTeam && !slices.ContainsFunc(values, isOwner) {
			return true
		}
	}
	return false
}

func (n Name) hasNamespace(namespace string) bool {
	return n.namespace == namespaceSlug(namespace)
}

// mayHaveAttribute returns false if the name proves that no row has this value of an attribute. A name records only the
// attribute that was --team-by when the block was written.
func (n Name) mayHaveAttribute(attribute, value string) bool {
	return n.teamBy == "" || n.teamBy != slug(attribute) || n.team == teamSlug(value)
}

// truncate rounds a time down to a multiple of unit.
func truncate(t, unit table.Timestamp) table.Timestamp {
	return t - (t%unit+unit)%unit
}
