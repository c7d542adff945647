/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package frozen

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"uuid"

	"github.com/parquet-go/parquet-go"

	"github.com/sidenote-dev/sidenote/pkg/agent/capture"
	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

const root = "../../"

// alphaParts match the lines that belong to an alpha feature: drift detection, and logging in queue-proxy. The columns
// of a replay are in neither kind of file that is frozen.
var alphaParts = regexp.MustCompile(`^type .*\.drift$|^field .*\.logger\.agentPlace `)

// description has each line that is true of this build. The value says whether a list must have the line.
type description map[string]bool

func (d description) add(format string, arguments ...any) {
	line := fmt.Sprintf(format, arguments...)
	d[line] = !alphaParts.MatchString(line)
}

// describeFrozen describes the interfaces that never lose a part.
func describeFrozen(t *testing.T) description {
	d := make(description)
	d.addEvents(t)
	d.addSentEvents(t)
	d.addColumns(t, table.RequestFile)
	d.addColumns(t, table.ScoreFile)
	d.addFileNames()
	d.addCRDs(t)
	d.addManifestNames(t)
	return d
}

func (d description) addEvents(t *testing.T) {
	for _, kind := range findAll(t, "pkg/cloudevent/cloudevent.go", `\bKind\w+ += "(\w+)"`) {
		d.add("type %s%s", cloudevent.TypePrefix, kind)
	}
	d.add("type %s%s", cloudevent.KServeTypePrefix, cloudevent.KindRequest)
	d.add("type %s%s", cloudevent.KServeTypePrefix, cloudevent.KindResponse)
	for name := range cloudevent.Attributes() {
		d.add("attribute %s", name)
	}
	for _, reason := range findAll(t, "pkg/agent/event/reasons.go", `\bOmitted\w+ += "(\w+)"`) {
		d.add("reason %s %s", cloudevent.Omitted, reason)
	}
	for group, reasons := range map[string][]string{
		"lost":             event.LostReasons,
		"filtered":         findAll(t, "pkg/agent/event/reasons.go", `\bFiltered\w+ += "(\w+)"`),
		cloudevent.Unsplit: event.UnsplitReasons,
	} {
		for _, reason := range reasons {
			d.add("reason %s %s", group, reason)
		}
	}
	d.addKeys(cloudevent.KindReport, reflect.TypeFor[capture.ReportData]())
	d.addKeys(cloudevent.KindReport+".rules", reflect.TypeFor[capture.ReportRules]())
	d.addKeys(cloudevent.KindUsage, reflect.TypeFor[cloudevent.Usage]())
	d.addKeys(cloudevent.KindScore, reflect.TypeFor[table.Score]())
}

// addKeys adds the keys of an event's JSON data.
func (d description) addKeys(kind string, data reflect.Type) {
	for _, field := range reflect.VisibleFields(data) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if field.IsExported() && !field.Anonymous && name != "-" {
			d.add("key %s %s %s", kind, cmp.Or(name, field.Name), jsonType(field.Type))
		}
	}
}

func jsonType(goType reflect.Type) string {
	switch kind := goType.Kind(); {
	case kind == reflect.Pointer:
		return jsonType(goType.Elem())
	case kind == reflect.Map:
		return "map of " + jsonType(goType.Elem())
	case reflect.Int <= kind && kind <= reflect.Uint64:
		return "integer"
	case kind == reflect.Float64:
		return "number"
	case goType == reflect.TypeFor[capture.ReportRules]():
		return "object"
	case kind == reflect.Struct:
		return goType.String()
	default:
		return kind.String()
	}
}

// addColumns writes a Parquet file, and reads its schema as another engine would.
func (d description) addColumns(t *testing.T, kind table.FileKind) {
	var content bytes.Buffer
	check(t, block.NewWriter(&content, kind).Close())
	file, err := parquet.OpenFile(bytes.NewReader(content.Bytes()), int64(content.Len()))
	check(t, err)

	var visit func(*parquet.Column)
	visit = func(column *parquet.Column) {
		name := strings.Join(column.Path(), ".")
		if column.Leaf() {
			d.add("column %s %s %s id=%d", kind, name, column.Type(), column.ID())
		} else if len(column.Path()) == 1 {
			d.add("column %s %s MAP id=%d", kind, name, column.ID())
		}
		for _, child := range column.Columns() {
			visit(child)
		}
	}
	visit(file.Root())

	for _, column := range kind.Columns() {
		if column.HasDefault {
			d.add("default %s %s %d", kind, column.Name, column.Default.Int)
		}
	}
}

// addFileNames adds the patterns with which other engines find a table's files.
func (d description) addFileNames() {
	partition, file := path.Split(block.NewName(block.Tenant{}, table.TimeRange{}, uuid.Nil()).String())
	for _, directory := range []string{objstore.RequestsName, objstore.ScoresName} {
		d.add("path %s/%s*%s", directory, strings.Replace(partition, "1970-01", "*", 1), path.Ext(file))
	}
}

// addManifestNames adds what users write into their manifests, apart from the CRDs.
func (d description) addManifestNames(t *testing.T) {
	if loggerspec.AsksForSidenote("http://broker#sidenote") {
		d.add("fragment #sidenote")
	}
	if loggerspec.AsksForSidenote("sidenote+http://broker") {
		d.add("scheme sidenote+")
	}
	d.add("label %s", selection.ExcludeLabelKey)
	d.add("annotation %s", bindings.WithoutProbesAnnotationKey)
	for directory, group := range map[string]string{"bindings": bindings.GroupName, "serving": serving.GroupName} {
		for _, name := range findAll(t, "pkg/apis/"+directory+"/register.go", `LabelKey += GroupName \+ "(.+)"`) {
			d.add("label %s%s", group, name)
		}
	}
	d.add("configmap %s", config.LoggerConfigName)
	for _, key := range findAll(t, "pkg/apis/config/logger.go", `\w+Key += "(.+)"`) {
		d.add("config-logger %s", key)
	}

	const argument = `(?m)^\s*(?:- "?)?--([a-z-]+)=`
	used := slices.Concat(
		findAll(t, "samples/deployment/*.yaml", argument), findAll(t, "config/llminferenceservice/*.yaml", argument))
	agentconfig.FlagSet().VisitAll(func(f *flag.Flag) {
		// A flag that a sample has used once still holds after the sample has dropped it.
		d["flag --"+f.Name] = slices.Contains(used, f.Name)
	})
}

// findAll returns the first group of each match in the files of the repository that a pattern names.
func findAll(t *testing.T, pattern, expression string) []string {
	var found []string
	for _, file := range glob(t, pattern) {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, match := range regexp.MustCompile(expression).FindAllStringSubmatch(readFile(t, file), -1) {
			found = append(found, match[1])
		}
	}
	return found
}

func glob(t *testing.T, pattern string) []string {
	files, err := filepath.Glob(root + pattern)
	check(t, err)
	return files
}

func readFile(t *testing.T, path string) string {
	content, err := os.ReadFile(path)
	check(t, err)
	return string(content)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
