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
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
)

// MonthPrefix begins the name of every file with recorded exchanges. It is Hive's notation, so DuckDB, Spark and Polars
// read only the months that a query asks for.
const MonthPrefix = "month="

const (
	extension      = ".parquet"
	anyMonthPrefix = MonthPrefix + "any/"
	monthLayout    = "2006-01"
	// timeLayout is a time within a month.
	timeLayout = "02T150405"

	second = table.Timestamp(time.Second / time.Microsecond)
	day    = 24 * 60 * 60 * second
)

var (
	allTimes = table.TimeRange{Min: math.MinInt64, Max: math.MaxInt64}

	compactedPattern = regexp.MustCompile(`^([^/]+)\.[0-9a-f]{32}\.parquet$`)
)

// Kind says where a file comes from.
type Kind int

// Values of Kind.
const (
	// KindFlushed is a block that a flush wrote: month=2026-12/NAMESPACE[.TEAM].FIRST-LAST.SEGMENT.parquet. TEAM is
	// ATTRIBUTE_VALUE, and is present if the table had --team-by. FIRST and LAST are times of one day in UTC, as DDTHHMMSS.
	KindFlushed Kind = iota + 1
	// KindMerged is a block into which a table server has merged its blocks of one partition:
	// month=2026-12/NAMESPACE[.TEAM].mCOUNT.FIRST-LAST.SEGMENT.parquet. It has the rows of COUNT flushed blocks, of whose
	// segments SEGMENT is the newest. FIRST and LAST can be on different days. The name sorts after the names of all its
	// inputs. So if an input is deleted while the bucket is being listed, the listing still reaches the merged block.
	KindMerged
	// KindCompacted is a file into which another engine merged the blocks of an Iceberg table. The catalog makes up its
	// name: month=2026-12/TABLE.HASH.parquet, or month=any/TABLE.HASH.parquet if its partition does not tell the month.
	KindCompacted
	// KindForeign is any other Parquet file in a month= directory, such as one that a user copied there.
	KindForeign
)

// Name is the name of a file in a bucket, together with what it reveals about the rows. Names are comparable.
type Name struct {
	text  string
	kind  Kind
	times table.TimeRange

	// These fields are set for KindFlushed and KindMerged. The strings are encoded by slug. teamBy and team are empty
	// without --team-by.
	segment    uuid.UUID
	numFlushes int
	namespace  string
	teamBy     string
	team       string

	// catalogTable is the name of the file's Iceberg table. It is set only for KindCompacted.
	catalogTable string
}

// NewName returns the name of the block that holds a segment's rows of one tenant and day or month. times must be
// within one month. Equal arguments give equal names, so a repeated flush cannot duplicate rows.
func NewName(tenant Tenant, times table.TimeRange, segment uuid.UUID) Name {
	name := Name{
		kind:       KindFlushed,
		times:      table.TimeRange{Min: truncate(times.Min, second), Max: truncate(times.Max, second) + second - 1},
		segment:    segment,
		numFlushes: 1,
		namespace:  slugOr(tenant.Namespace, noNamespace),
	}
	if tenant.TeamBy != "" {
		name.teamBy = slug(tenant.TeamBy)
		name.team = slugOr(tenant.Team, noTeam)
	}
	return name.withText()
}

// withText fills in the text of a flushed or merged block's name from its other fields.
func (n Name) withText() Name {
	prefix := n.Partition()
	if n.kind == KindMerged {
		prefix += fmt.Sprintf(".m%04d", n.numFlushes)
	}
	n.text = fmt.Sprintf("%s.%s-%s.%s%s",
		prefix, n.times.Min.Time().Format(timeLayout), n.times.Max.Time().Format(timeLayout), n.segment, extension)
	return n
}

// NewCompactedName derives a name for a file that another engine wrote to an Iceberg table, from the file's location.
// month is the start of its rows' UTC month, or the zero time if the month is unknown.
func NewCompactedName(catalogTable string, month time.Time, location string) Name {
	directory := anyMonthPrefix
	if !month.IsZero() {
		directory = MonthPrefix + month.Format(monthLayout) + "/"
	}
	hash := sha256.Sum256([]byte(location))
	return Name{
		text:         directory + catalogTable + "." + hex.EncodeToString(hash[:16]) + extension,
		kind:         KindCompacted,
		times:        DirectoryTimes(directory),
		catalogTable: catalogTable,
	}
}

// ParseName is the inverse of [Name.String]. It accepts every name that begins with [MonthPrefix] and ends in ".parquet",
// so that no such file is silently left out of a query or an erasure. The error matches [table.ErrInvalid].
func ParseName(text string) (Name, error) {
	if !strings.HasPrefix(text, MonthPrefix) || !strings.HasSuffix(text, extension) {
		return Name{}, table.Invalidf("invalid file name %.200q: must be month=YYYY-MM/FILE.parquet", text)
	}

	directory, file, _ := strings.Cut(text, "/")
	times := DirectoryTimes(directory)
	if times != allTimes {
		if name, isPartitioned := parsePartitionedName(text, file, times); isPartitioned {
			return name, nil
		}
	}
	if times != allTimes || directory+"/" == anyMonthPrefix {
		if parts := compactedPattern.FindStringSubmatch(file); parts != nil {
			return Name{text: text, kind: KindCompacted, times: times, catalogTable: parts[1]}, nil
		}
	}
	return Name{text: text, kind: KindForeign, times: times}, nil
}

// DirectoryTimes bounds the times in a directory such as "month=2026-12/", whose slash is optional. The bounds include
// every time if the name has no month.
func DirectoryTimes(directory string) table.TimeRange {
	start, err := time.Parse(monthLayout, strings.TrimSuffix(strings.TrimPrefix(directory, MonthPrefix), "/"))
	if err != nil {
		return allTimes
	}
	return table.TimeRange{Min: table.NewTimestamp(start), Max: table.NewTimestamp(start.AddDate(0, 1, 0)) - 1}
}

// parsePartitionedName parses NAMESPACE[.TEAM][.mCOUNT].FIRST-LAST.SEGMENT.parquet. A query parses each name of its
// months, and a regular expression would take a third of a listing's time.
func parsePartitionedName(text, file string, month table.TimeRange) (Name, bool) {
	const uuidLength, countLength = 36, len("m0002")

	fields := strings.Split(file, ".")
	if len(fields) < 4 {
		return Name{}, false
	}
	optional, timesField, segmentField := fields[1:len(fields)-3], fields[len(fields)-3], fields[len(fields)-2]
	name := Name{text: text, kind: KindFlushed, numFlushes: 1, namespace: fields[0]}
	isValid := isPlain(name.namespace) && isPlain(segmentField) && len(segmentField) == uuidLength

	if len(optional) > 0 && strings.Contains(optional[0], "_") {
		name.teamBy, name.team, _ = strings.Cut(optional[0], "_")
		isValid = isValid && isPlain(name.teamBy) && isPlain(name.team)
		optional = optional[1:]
	}
	if len(optional) > 0 && len(optional[0]) == countLength && optional[0][0] == 'm' {
		count, err := strconv.ParseUint(optional[0][1:], 10, 16)
		name.kind, name.numFlushes = KindMerged, int(count)
		isValid = isValid && err == nil
		optional = optional[1:]
	}

	firstText, lastText, _ := strings.Cut(timesField, "-")
	first, isFirstValid := parseTime(firstText, month)
	last, isLastValid := parseTime(lastText, month)
	name.times = table.TimeRange{Min: first, Max: last + second - 1}
	var err error
	name.segment, err = uuid.Parse(segmentField)
	return name, isValid && len(optional) == 0 && isFirstValid && isLastValid && first <= last && err == nil
}

// isPlain reports whether a field of a name consists of lower-case letters, digits and hyphens.
func isPlain(field string) bool {
	isOther := func(r rune) bool { return r != '-' && (r < 'a' || r > 'z') && (r < '0' || r > '9') }
	return field != "" && !strings.ContainsFunc(field, isOther)
}

// parseTime returns false unless text is a time within the month.
func parseTime(text string, month table.TimeRange) (table.Timestamp, bool) {
	parsed, err := time.Parse(timeLayout, text)
	sinceFirstDay := parsed.Sub(time.Date(0, time.January, 1, 0, 0, 0, 0, time.UTC))
	at := month.Min + table.Timestamp(sinceFirstDay.Microseconds())
	return at, err == nil && len(text) == len(timeLayout) && at <= month.Max
}

// String returns the name of the object in the bucket.
func (n Name) String() string {
	return n.text
}

// Kind returns where the file comes from.
func (n Name) Kind() Kind {
	return n.kind
}

// IsPartitioned reports whether this is a flushed or merged block, all of whose rows are of one month and
// [Tenant].
func (n Name) IsPartitioned() bool {
	return n.kind == KindFlushed || n.kind == KindMerged
}

// Partition returns the name prefix that all blocks of this month, namespace and team share, such as
// month=2026-12/NAMESPACE[.TEAM]. It requires [Name.IsPartitioned].
func (n Name) Partition() string {
	prefix := MonthPrefix + n.times.Min.Time().Format(monthLayout) + "/" + n.namespace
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

// Directory returns the first element of the name, such as "month=2026-12/".
func (n Name) Directory() string {
	return strings.SplitAfterN(n.text, "/", 2)[0]
}

// TimeRange bounds the times in the file: to the second for a flushed or merged block, to the month for other
// files, and not at all for a file without a month.
func (n Name) TimeRange() table.TimeRange {
	return n.times
}

// Days returns the midnights, in UTC, of the days that [Name.TimeRange] touches. It is nil for a file without a month.
func (n Name) Days() []time.Time {
	if n.times == allTimes {
		return nil
	}
	var days []time.Time
	for midnight := truncate(n.times.Min, day); midnight <= n.times.Max; midnight += day {
		days = append(days, midnight.Time())
	}
	return days
}

// NumFlushes returns how many flushed blocks the rows are from. It is 0 unless [Name.IsPartitioned].
func (n Name) NumFlushes() int {
	return n.numFlushes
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
	return strings.ReplaceAll(slugOr(team, noTeam), "-", "_")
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
	for name := range filter.Where {
		field, values := table.ParseField(name), filter.ExactValues(name)
		if values == nil {
			continue
		}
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

// AllMatch reports whether the name proves that every row of the file matches. That takes a filter which asks for no
// more than a period, a namespace and a team.
func (n Name) AllMatch(matcher *rowfilter.Matcher) bool {
	filter := matcher.Filter()
	hasOtherConditions := len(filter.Comparisons)+len(filter.Exclusions) > 0 || filter.HasWords() || filter.HasIDs()
	if hasOtherConditions || !n.IsPartitioned() || !matcher.TimeRange().Contains(n.times) {
		return false
	}
	isInName := func(name string) bool {
		field := table.ParseField(name)
		return field.Columns[0] == table.NamespaceColumn || (field.IsMetadata() && n.teamBy == slug(field.MetadataKey))
	}
	for name := range filter.Where {
		if !isInName(name) || filter.ExactValues(name) == nil {
			return false
		}
	}
	isScopeInName := filter.Scope == nil || isInName(table.TeamField(filter.Scope.TeamBy))
	return isScopeInName && n.MayMatch(matcher)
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
	for name := range filter.Where {
		field, values := table.ParseField(name), filter.ExactValues(name)
		isTeam := field.IsMetadata() && field.MetadataKey == teamBy
		if teamBy == "" {
			isTeam = field.Columns[0] == table.NamespaceColumn
		}
		if isTeam && values != nil && !slices.ContainsFunc(values, isOwner) {
			return true
		}
	}
	return false
}

func (n Name) hasNamespace(namespace string) bool {
	return n.namespace == slugOr(namespace, noNamespace)
}

// mayHaveAttribute returns false if the name proves that no row has this value of an attribute. A name records only the
// attribute that was --team-by when the block was written.
func (n Name) mayHaveAttribute(attribute, value string) bool {
	return n.teamBy == "" || n.teamBy != slug(attribute) || n.team == slugOr(value, noTeam)
}

// truncate rounds a time down to a multiple of unit.
func truncate(t, unit table.Timestamp) table.Timestamp {
	return t - (t%unit+unit)%unit
}
