/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package catalog keeps the files of an inference table in an Apache Iceberg catalog, which has a table for each team. The catalog
// decides where the files are, and who may read them.
package catalog

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"
	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog"
	_ "github.com/apache/iceberg-go/catalog/rest" // http:// and https://
	"github.com/apache/iceberg-go/io/gocloud/blobfs"
	icebergtable "github.com/apache/iceberg-go/table"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/singleflight"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/bucket"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

const (
	// askWithin and writeWithin end requests that the catalog or the bucket doesn't answer.
	askWithin, writeWithin = time.Minute, 10 * time.Minute
	// lookEvery is how old the list of files may be: other processes may commit, too.
	lookEvery = time.Minute
	// lookAgain is how long a failure to list them counts.
	lookAgain = 5 * time.Second
	// keepBucket is how long an open bucket is used: the catalog's credentials for it expire.
	keepBucket = 10 * time.Minute
	// keepSnapshots is how long a query may read what was replaced.
	keepSnapshots = time.Hour
	// mark is a property of the tables that are Sidenote's. The namespace may have others.
	mark = "sidenote"
)

// files implements table.Files with the Iceberg tables of one namespace. No object in the bucket ever changes: a file is written
// again as a new object, and a commit replaces the earlier one. So a query sees either of them whole.
type files struct {
	// Files has what belongs to no team, such as replays, and what is older than the catalog.
	table.Files
	catalog   catalog.Catalog
	namespace icebergtable.Identifier
	schema    *iceberg.Schema
	blocks    *bucket.Blocks
	logger    *zap.Logger
	looking   singleflight.Group

	mu    sync.Mutex
	teams map[string]*team
	// until is when teams must be loaded again. If that failed the last time, failed is the error.
	until  time.Time
	failed error
}

// team is the table of a team as it was last seen.
type team struct {
	*icebergtable.Table
	bucket table.Files
	opened time.Time
	// objects has the current object of each file.
	objects map[string]string
}

// Open opens the namespace of a catalog's URL, such as https://catalog.example.com/api?warehouse=company&namespace=sidenote. Other
// parameters are properties of Iceberg's catalogs. The variable ICEBERG_CREDENTIAL has ID:SECRET, or ICEBERG_TOKEN a token.
// Others have what belongs to no team, and what was written before there was a catalog.
func Open(ctx context.Context, address string, others table.Files, logger *zap.Logger) (table.Files, error) {
	parsed, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	properties, parameters := make(iceberg.Properties), parsed.Query()
	for name := range parameters {
		properties[name] = parameters.Get(name)
	}
	for name, value := range map[string]string{"credential": os.Getenv("ICEBERG_CREDENTIAL"), "token": os.Getenv("ICEBERG_TOKEN")} {
		if value != "" {
			properties[name] = value
		}
	}
	namespace := cmp.Or(properties["namespace"], "sidenote")
	delete(properties, "namespace")
	parsed.RawQuery = ""
	properties["uri"] = parsed.String()
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	opened, err := catalog.Load(ctx, "sidenote", properties)
	if err != nil {
		return nil, fmt.Errorf("opening the catalog %s: %w", parsed.Redacted(), err)
	}
	return New(opened, strings.Split(namespace, "."), others, logger)
}

// New returns the files in a namespace of a catalog.
func New(opened catalog.Catalog, namespace icebergtable.Identifier, others table.Files, logger *zap.Logger) (table.Files, error) {
	schema, err := schemaOfFiles()
	return &files{
		Files: others, catalog: opened, namespace: namespace, schema: schema, blocks: bucket.NewBlocks(), logger: logger, teams: make(map[string]*team),
	}, err
}

// schemaOfFiles returns the columns that the files have.
func schemaOfFiles() (*iceberg.Schema, error) {
	var empty bytes.Buffer
	if err := table.WriteParquet(&empty, func(func(*table.Exchange, error) bool) {}, nil); err != nil {
		return nil, err
	}
	reader, err := file.NewParquetReader(bytes.NewReader(empty.Bytes()))
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	columns, err := pqarrow.FromParquet(reader.MetaData().Schema, nil, nil)
	if err != nil {
		return nil, err
	}
	return icebergtable.ArrowSchemaToIcebergWithFreshIDs(columns, false)
}

// Claim implements table.Files. Several processes may share a catalog: each writes files of its own. Whoever claims wants to change
// files, so the list is read again.
func (f *files) Claim(ctx context.Context, owner string) (string, error) {
	f.forget()
	return f.Files.Claim(ctx, owner)
}

// forget has the next List ask the catalog.
func (f *files) forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.until = time.Time{}
	f.looking.Forget("")
}

// isOfTeam reports whether a file has exchanges of a team, which all begin with their day.
func isOfTeam(name string) bool { return strings.HasPrefix(name, "day=") }

// List implements table.Files.
func (f *files) List(ctx context.Context, prefix string) ([]table.File, error) {
	found, err := f.Files.List(ctx, prefix)
	if err != nil || !isOfTeam(prefix) {
		return found, err
	}
	if err := f.look(ctx); err != nil {
		return nil, fmt.Errorf("%w: %w", table.ErrAway, err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	found = slices.DeleteFunc(found, func(older table.File) bool { return f.objectOf(older.Name) != "" })
	for _, team := range f.teams {
		for name, object := range team.objects {
			if strings.HasPrefix(name, prefix) {
				found = append(found, table.File{Name: name, Version: object})
			}
		}
	}
	slices.SortFunc(found, func(a, b table.File) int { return cmp.Compare(a.Name, b.Name) })
	return found, nil
}

// objectOf returns the object of a file, or nothing if it isn't in the catalog. It needs the lock.
func (f *files) objectOf(name string) string {
	if t := f.teams[table.TeamOf(name)]; t != nil {
		return t.objects[name]
	}
	return ""
}

// look asks the catalog for the tables and their files if that was long ago. Whoever asks at the same time shares the answer.
func (f *files) look(ctx context.Context) error {
	f.mu.Lock()
	known, failed := time.Now().Before(f.until), f.failed
	f.mu.Unlock()
	if known {
		return failed
	}
	looked := f.looking.DoChan("", func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), askWithin)
		defer cancel()
		teams, err := f.loadAll(ctx)
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.failed, f.until = err, time.Now().Add(lookAgain); err == nil {
			f.teams, f.until = teams, time.Now().Add(lookEvery)
		}
		return nil, err
	})
	select {
	case answer := <-looked:
		return answer.Err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// loadAll returns all tables of Sidenote.
func (f *files) loadAll(ctx context.Context) (map[string]*team, error) {
	const atOnce = 16
	var loading errgroup.Group
	loading.SetLimit(atOnce)
	var mu sync.Mutex
	teams := make(map[string]*team)
	for id, err := range f.catalog.ListTables(ctx, f.namespace) {
		if errors.Is(err, catalog.ErrNoSuchNamespace) {
			break // Nothing was written yet.
		}
		if err != nil {
			return nil, err
		}
		name := id[len(id)-1]
		loading.Go(func() error {
			team, err := f.load(ctx, name)
			if errors.Is(err, catalog.ErrNoSuchTable) || errors.Is(err, errNotOurs) {
				return nil
			}
			mu.Lock()
			defer mu.Unlock()
			teams[name] = team
			return err
		})
	}
	return teams, loading.Wait()
}

var errNotOurs = errors.New("an Iceberg table of this name exists and is not managed by Sidenote: use another namespace")

// load returns the table of a team as it is now. What was known of it spares reading the same list of files again.
func (f *files) load(ctx context.Context, name string) (*team, error) {
	f.mu.Lock()
	known := f.teams[name]
	f.mu.Unlock()
	loaded, err := f.catalog.LoadTable(ctx, append(slices.Clone(f.namespace), name))
	if err != nil {
		return nil, err
	}
	if loaded.Properties()[mark] == "" {
		return nil, fmt.Errorf("%s: %w", name, errNotOurs)
	}
	t := &team{Table: loaded}
	if known != nil && time.Since(known.opened) < keepBucket {
		t.bucket, t.opened = known.bucket, known.opened
	} else if t.bucket, err = f.bucketOf(ctx, loaded); err != nil {
		return nil, err
	} else {
		t.opened = time.Now()
	}
	if known != nil && known.MetadataLocation() == loaded.MetadataLocation() {
		t.objects = known.objects
		return t, nil
	}
	t.objects = make(map[string]string)
	if loaded.CurrentSnapshot() == nil {
		return t, nil
	}
	scan, err := loaded.Scan(icebergtable.WithSelectedFields("time")).PlanFiles(ctx)
	for _, task := range scan {
		object := task.File.FilePath()
		file, _ := nameOf(name, object)
		t.objects[file] = object
	}
	return t, err
}

// reload loads the table of a team, and keeps it.
func (f *files) reload(ctx context.Context, name string) (*team, error) {
	t, err := f.load(ctx, name)
	if err == nil {
		f.mu.Lock()
		f.teams[name] = t
		f.mu.Unlock()
	}
	return t, err
}

// bucketOf returns the bucket that a table is in, with the credentials that the catalog gives for it.
func (f *files) bucketOf(ctx context.Context, t *icebergtable.Table) (table.Files, error) {
	io, err := t.FS(ctx)
	if err != nil {
		return nil, err
	}
	inBucket, is := io.(*blobfs.FileIO)
	location, err := url.Parse(t.Location())
	if !is || err != nil {
		return nil, fmt.Errorf("the catalog stores tables at %s, which is not a bucket: use another warehouse", t.Location())
	}
	return bucket.New(inBucket.Bucket, location, f.blocks), nil
}

// keyOf returns the key that an object has in its bucket.
func keyOf(object string) string {
	_, path, _ := strings.Cut(object, "://")
	_, key, _ := strings.Cut(path, "/")
	return key
}

// An object has the name of its file, and when it was written: day=2026-12-21/team-a.my-model.UUID.1798012345678901234.parquet.
const extension = ".parquet"

// nameOf returns the name of the file that an object of a table is of, and when it was written. An object of another engine, which
// compacted the table, has exchanges of any day.
func nameOf(team, object string) (name string, written time.Time) {
	name = object[max(strings.LastIndex(object, "/day="), -1)+1:]
	stem := strings.TrimSuffix(name, extension)
	dot := strings.LastIndexByte(stem, '.')
	nanoseconds, err := strconv.ParseInt(stem[dot+1:], 10, 64)
	if !isOfTeam(name) || dot < 0 || err != nil {
		hash := sha256.Sum256([]byte(object))
		return table.AnyDay + team + ".all." + hex.EncodeToString(hash[:16]) + extension, time.Time{}
	}
	return stem[:dot] + extension, time.Unix(0, nanoseconds)
}

// prefixOf returns how the objects of a file begin.
func prefixOf(t *team, name string) (string, error) {
	locations, err := t.LocationProvider()
	if err != nil {
		return "", err
	}
	return locations.NewDataLocation(strings.TrimSuffix(name, extension) + "."), nil
}

// Write implements table.Files.
func (f *files) Write(ctx context.Context, file table.File, write func(io.Writer) error) error {
	if !isOfTeam(file.Name) {
		return f.Files.Write(ctx, file, write)
	}
	return f.change(ctx, file, func(ctx context.Context, t *team) (string, error) {
		object, err := prefixOf(t, file.Name)
		if err != nil {
			return "", err
		}
		object += strconv.FormatInt(time.Now().UnixNano(), 10) + extension
		return object, t.bucket.Write(ctx, table.File{Name: keyOf(object)}, write)
	})
}

// Delete implements table.Files.
func (f *files) Delete(ctx context.Context, file table.File) error {
	if !isOfTeam(file.Name) {
		return f.Files.Delete(ctx, file)
	}
	return f.change(ctx, file, func(context.Context, *team) (string, error) { return "", nil })
}

// change commits another object for a file, or none.
func (f *files) change(ctx context.Context, file table.File, next func(context.Context, *team) (string, error)) error {
	const tries = 10
	ctx, cancel := context.WithTimeout(ctx, writeWithin)
	defer cancel()
	name := table.TeamOf(file.Name)
	t, err := f.reload(ctx, name)
	if errors.Is(err, catalog.ErrNoSuchTable) {
		if err = f.create(ctx, name); err == nil {
			t, err = f.reload(ctx, name)
		}
	}
	if err != nil {
		return err
	}
	isOlder := f.isOlder(ctx, file)
	in := t.bucket
	object, err := next(ctx, t)
	if err != nil {
		return err
	}
	err = f.commit(ctx, t, file, object, isOlder)
	for try := 1; errors.Is(err, icebergtable.ErrCommitFailed) && try < tries; try++ { // Somebody else was faster.
		if t, err = f.reload(ctx, name); err == nil {
			err = f.commit(ctx, t, file, object, isOlder)
		}
	}
	if object != "" && (errors.Is(err, icebergtable.ErrCommitFailed) || errors.Is(err, table.ErrChanged)) {
		return errors.Join(err, in.Delete(ctx, table.File{Name: keyOf(object)})) // No version has it.
	}
	if err != nil {
		return err
	}
	if t, err = f.reload(ctx, name); err != nil {
		return err
	}
	// The file is written, so this is no error of Write. The next change tries again.
	if err := expire(ctx, t.Table, keepSnapshots); err != nil {
		f.logger.Warn("failed to expire old snapshots; they still use space in the bucket", zap.String("table", name), zap.Error(err))
	}
	return f.Files.Delete(ctx, table.File{Name: file.Name})
}

// isOlder reports whether a file is from before the catalog.
func (f *files) isOlder(ctx context.Context, file table.File) bool {
	if file.Version == "" {
		return false
	}
	found, err := f.Files.List(ctx, file.Name)
	return err == nil && slices.Contains(found, file)
}

// commit replaces the object that a file has in a table.
func (f *files) commit(ctx context.Context, t *team, file table.File, object string, isOlder bool) error {
	current := t.objects[file.Name]
	switch {
	case current == object: // Its earlier commit had no answer, or there is nothing to delete.
		return nil
	case file.Version != "" && file.Version != current && !isOlder:
		return fmt.Errorf("%s: %w", file.Name, table.ErrChanged)
	}
	var gone, added []string
	if current != "" {
		gone = append(gone, current)
	}
	if object != "" {
		added = append(added, object)
	}
	transaction := t.NewTransaction()
	if err := f.addColumns(transaction, t); err != nil {
		return err
	}
	if err := transaction.ReplaceDataFiles(ctx, gone, added, nil); err != nil {
		return err
	}
	_, err := transaction.Commit(ctx)
	return err
}

// create makes the table of a team, unless somebody else did so at the same time.
func (f *files) create(ctx context.Context, name string) error {
	// Whoever may make tables may not be permitted to make namespaces.
	made := f.catalog.CreateNamespace(ctx, f.namespace, nil)
	_, err := f.catalog.CreateTable(ctx, append(slices.Clone(f.namespace), name), f.schema, catalog.WithProperties(iceberg.Properties{
		// Each commit writes the whole metadata again.
		mark: "inference table", icebergtable.MetadataDeleteAfterCommitEnabledKey: "true", icebergtable.MetadataPreviousVersionsMaxKey: "10",
	}))
	switch {
	case errors.Is(err, catalog.ErrTableAlreadyExists):
		return nil
	case errors.Is(err, catalog.ErrNoSuchNamespace):
		return errors.Join(err, made)
	}
	return err
}

// addColumns gives an older table the columns that files have now.
func (f *files) addColumns(transaction *icebergtable.Transaction, t *team) error {
	if !slices.ContainsFunc(f.schema.Fields(), func(column iceberg.NestedField) bool {
		_, found := t.Schema().FindFieldByName(column.Name)
		return !found
	}) {
		return nil
	}
	if err := transaction.UpdateSchema(true, false).UnionByNameWith(f.schema).Commit(); err != nil {
		return err
	}
	changed, err := transaction.StagedTable()
	if err != nil {
		return err
	}
	// Files have no ids of columns, so readers find them by these names.
	names, err := json.Marshal(changed.Schema().NameMapping())
	if err != nil {
		return err
	}
	return transaction.SetProperties(iceberg.Properties{icebergtable.DefaultNameMappingKey: string(names)})
}

// expire deletes what only earlier versions of a table have.
func expire(ctx context.Context, t *icebergtable.Table, before time.Duration) error {
	transaction := t.NewTransaction()
	if err := transaction.ExpireSnapshots(icebergtable.WithOlderThan(before), icebergtable.WithRetainLast(1)); err != nil {
		return err
	}
	_, err := transaction.Commit(ctx)
	return err
}

// Open implements table.Files.
func (f *files) Open(ctx context.Context, name string) (io.ReaderAt, int64, error) {
	f.mu.Lock()
	t, object := f.teams[table.TeamOf(name)], f.objectOf(name)
	f.mu.Unlock()
	if object == "" {
		return f.Files.Open(ctx, name)
	}
	content, size, err := t.bucket.Open(ctx, keyOf(object))
	if errors.Is(err, fs.ErrNotExist) { // Somebody else has written it again since.
		ctx, cancel := context.WithTimeout(ctx, askWithin)
		defer cancel()
		if t, err = f.reload(ctx, table.TeamOf(name)); err != nil {
			return nil, 0, fmt.Errorf("%w: %w", table.ErrAway, err)
		}
		if object = t.objects[name]; object == "" {
			return nil, 0, fs.ErrNotExist
		}
		content, size, err = t.bucket.Open(ctx, keyOf(object))
	}
	return &reader{files: f, team: table.TeamOf(name), object: object, in: t.bucket, content: content}, size, err
}

// reader reads an object for longer than the credentials for its bucket are valid.
type reader struct {
	*files
	team, object string

	mu      sync.Mutex
	in      table.Files
	content io.ReaderAt
}

// ReadAt implements io.ReaderAt.
func (r *reader) ReadAt(p []byte, offset int64) (n int, err error) {
	content, err := r.current()
	if err == nil {
		n, err = content.ReadAt(p, offset)
	}
	if errors.Is(err, fs.ErrNotExist) { // Somebody else has written the file again, so it isn't gone.
		r.forget()
		//nolint:errorlint // Wrapping fs.ErrNotExist would make callers treat the replaced file as deleted.
		return n, fmt.Errorf("%w: %v", table.ErrAway, err)
	}
	return n, err
}

// current returns the object in the bucket that is open now.
func (r *reader) current() (io.ReaderAt, error) {
	r.files.mu.Lock()
	t := r.teams[r.team]
	r.files.mu.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	if t == nil || t.bucket == r.in {
		return r.content, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), askWithin)
	defer cancel()
	content, _, err := t.bucket.Open(ctx, keyOf(r.object))
	if err == nil {
		r.in, r.content = t.bucket, content
	}
	return content, err
}

// DeleteEarlier implements table.Files. After it, no version of the catalog has what was deleted. A query that began before may
// still use what it has read.
func (f *files) DeleteEarlier(ctx context.Context, name string) error {
	if err := f.Files.DeleteEarlier(ctx, name); err != nil || !isOfTeam(name) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, writeWithin)
	defer cancel()
	t, err := f.reload(ctx, table.TeamOf(name))
	if errors.Is(err, catalog.ErrNoSuchTable) {
		return nil
	}
	if err == nil {
		err = expire(ctx, t.Table, 0)
	}
	if err == nil {
		t, err = f.reload(ctx, table.TeamOf(name))
	}
	if err != nil {
		return fmt.Errorf("%s: cannot expire the old snapshots of its Iceberg table: %w", name, err)
	}
	if versions := len(t.Metadata().Snapshots()); versions > 1 {
		return fmt.Errorf("%s: %d old snapshots of Iceberg table %s have a tag or branch and may still contain it", name, versions-1, table.TeamOf(name))
	}
	// A write that broke off left an object that no version has.
	all, err := prefixOf(t, name)
	if err != nil {
		return err
	}
	objects, err := t.bucket.List(ctx, keyOf(all))
	for _, object := range objects {
		_, written := nameOf("", object.Name)
		switch {
		case err != nil || object.Name == keyOf(t.objects[name]):
		case time.Since(written) < writeWithin:
			err = fmt.Errorf("%s: an interrupted or ongoing write may still contain it: erase again in ten minutes", name)
		default:
			err = t.bucket.Delete(ctx, table.File{Name: object.Name})
		}
	}
	return errors.Join(err, t.bucket.DeleteEarlier(ctx, keyOf(all)))
}
