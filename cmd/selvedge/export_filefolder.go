package main

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/rowfile"
)

// maxExportAttempts bounds the repeats of an export whose files change. Each downloads only what the folder lacks.
const maxExportAttempts = 5

// fileExport downloads the files of an export. It waits for the last document, because the server ends a stream that stalls.
type fileExport struct {
	app    *app
	flags  *exportFlags
	folder string // empty if the bytes are left out
	advice string // how to get them then
	strip  bool   // the descriptors are left out too

	owners map[string]fileOwner // by hash
	count  int
	bytes  int64
}

type fileOwner struct {
	key, name string
	size      int64
}

func (a *app) newFileExport(o *exportFlags, hasDefinition bool) (*fileExport, error) {
	e := &fileExport{app: a, flags: o, owners: map[string]fileOwner{}, strip: o.files.disabled}
	named := slices.Contains(o.csv.Columns, client.FilesMember)
	switch {
	case o.files.disabled:
	case len(o.csv.Columns) > 0 && !named:
		e.advice = "add _files to --columns"
	case o.format == rowfile.CSV && !hasDefinition: // an import would take the descriptors for text
		e.advice, e.strip = "CSV needs its definition for them, so add --with-definition", !named
	case o.files.folder != "":
		e.folder = o.files.folder
	case o.tempDir() != "":
		e.folder = o.out + filesSuffix
	default:
		e.advice = "name a folder with --files"
	}
	if o.files.folder != "" && e.folder == "" {
		return nil, usagef("--files cannot export the files: %s", e.advice)
	}
	return e, nil
}

// add notes the files of a document, and returns what to write.
func (e *fileExport) add(document json.RawMessage) json.RawMessage {
	files := client.FilesOf(document)
	if e.count += len(files); len(files) > 0 && e.strip {
		return withoutFiles(document)
	}
	if len(files) == 0 || e.folder == "" {
		return document
	}
	var members map[string]any
	_ = json.Unmarshal(document, &members) // FilesOf has parsed it
	key, _ := members["_key"].(string)
	for _, file := range files {
		if _, known := e.owners[file.SHA256]; !known {
			e.owners[file.SHA256] = fileOwner{key, strings.Clone(file.Name), file.Size}
			e.bytes += file.Size
		}
	}
	return document
}

// download fills the folder. It goes on after a file that has changed, so that a repeat is short.
func (e *fileExport) download(ctx context.Context, c *client.Client, collection string) error {
	if len(e.owners) == 0 {
		return nil
	}
	coll, err := c.Collection(ctx, collection)
	if err != nil {
		return err
	}
	if coll.Materialized != "" || coll.Stream || coll.Timeseries != nil {
		e.advice = "these rows only describe them, so export the collection that has them"
		return nil
	}
	if err := os.MkdirAll(e.folder, 0o700); err != nil {
		return err
	}
	bar := e.app.byteProgress("downloaded", e.flags.quiet)
	defer bar.Close()
	var mu sync.Mutex
	var done int64
	var changed error
	err = transferEach(ctx, slices.Collect(maps.Keys(e.owners)), func(ctx context.Context, sum string) (err error) {
		owner, path := e.owners[sum], filepath.Join(e.folder, sum)
		if !hasHash(path, sum) {
			err = e.app.download(ctx, c.File(collection, owner.key, owner.name), client.DownloadOptions{IfSHA256: sum}, path)
		}
		mu.Lock()
		defer mu.Unlock()
		done += owner.size
		bar.Set(done, e.bytes)
		if client.IsNotFound(err) || errors.Is(err, client.ErrFileChanged) {
			changed = advise(fmt.Errorf("%q of %s: %w or removed during the export", owner.name, owner.key, client.ErrFileChanged),
				"repeat the command, which keeps the downloaded files")
		} else if err != nil {
			return fmt.Errorf("file %q of %s: %w", owner.name, owner.key, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return changed
}

func hasHash(path, sum string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }() // it was only read
	hash := sha256.New()
	_, err = io.Copy(hash, file)
	return err == nil && hex.EncodeToString(hash.Sum(nil)) == sum
}

// finish reports the files, and removes those of the export that this one has replaced. Other exports may share a folder of --files.
func (e *fileExport) finish() error {
	switch {
	case e.count == 0:
	case e.advice != "":
		fmt.Fprintf(e.app.err, "warning: the export lacks the files of the documents (%d): %s\n", e.count, e.advice)
	case e.folder != "" && !e.flags.temporary:
		fmt.Fprintf(e.app.err, "the files (%d) are in %s\n", e.count, e.folder)
	}
	if e.folder == "" || e.flags.files.folder != "" {
		return nil
	}
	entries, _ := os.ReadDir(e.folder) // most exports have no folder
	for _, entry := range entries {
		sum, err := hex.DecodeString(strings.TrimSuffix(entry.Name(), ".unfinished"))
		if _, used := e.owners[entry.Name()]; !used && err == nil && len(sum) == sha256.Size {
			if err := os.Remove(filepath.Join(e.folder, entry.Name())); err != nil {
				return fmt.Errorf("it is complete, but a file of an earlier export remains: %w", err)
			}
		}
	}
	return nil
}
