package main

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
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

// filesPerBatch bounds how many files an export has in memory.
const filesPerBatch = 1 << 16

// fileExport downloads the files of an export. It waits for the last document, because the server ends a stream that stalls.
type fileExport struct {
	app    *app
	flags  *exportFlags
	folder string // empty if the bytes are left out
	advice string // how to get them then
	strip  bool   // the descriptors are left out too

	count int
	bytes int64

	spool    *os.File // lists the files to download, so that memory does not grow with them; nil without any
	buffered *bufio.Writer
	spoolErr error
}

type fileOwner struct {
	Key, Name, SHA256 string
	Size              int64
}

func (a *app) newFileExport(o *exportFlags, hasDefinition bool) (*fileExport, error) {
	e := &fileExport{app: a, flags: o, strip: o.files.disabled}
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
	if e.spool == nil && e.spoolErr == nil {
		e.spool, e.spoolErr = os.CreateTemp(e.flags.tempDir(), ".selvedge-files-*")
		e.buffered = bufio.NewWriter(e.spool)
	}
	for i := 0; i < len(files) && e.spoolErr == nil; i++ {
		e.spoolErr = json.NewEncoder(e.buffered).Encode(fileOwner{key, files[i].Name, files[i].SHA256, files[i].Size})
		e.bytes += files[i].Size
	}
	return document
}

// close removes the spool.
func (e *fileExport) close() {
	if e.spool != nil {
		_, _ = e.spool.Close(), os.Remove(e.spool.Name()) // the export does not depend on it
	}
}

// eachBatch visits the files that add has noted, by hash. Size is the sum of all files of the batch that have that hash.
func (e *fileExport) eachBatch(visit func(map[string]fileOwner) error) error {
	if e.spool == nil {
		return nil
	}
	if err := e.buffered.Flush(); err != nil {
		return err
	}
	for list := json.NewDecoder(io.NewSectionReader(e.spool, 0, math.MaxInt64)); ; {
		batch := map[string]fileOwner{}
		for len(batch) < filesPerBatch {
			var file fileOwner
			if err := list.Decode(&file); errors.Is(err, io.EOF) {
				return visit(batch)
			} else if err != nil {
				return err
			}
			file.Size += batch[file.SHA256].Size
			batch[file.SHA256] = file
		}
		if err := visit(batch); err != nil {
			return err
		}
	}
}

// download fills the folder. It goes on after a file that has changed, so that a repeat is short.
func (e *fileExport) download(ctx context.Context, c *client.Client, collection string) error {
	if e.spool == nil || e.spoolErr != nil {
		return e.spoolErr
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
	fetch := func(ctx context.Context, owner fileOwner) (err error) {
		sum, path := owner.SHA256, filepath.Join(e.folder, owner.SHA256)
		if !hasHash(path, sum) {
			err = e.app.download(ctx, c.File(collection, owner.Key, owner.Name), client.DownloadOptions{IfSHA256: sum}, path)
		}
		mu.Lock()
		defer mu.Unlock()
		done += owner.Size
		bar.Set(done, e.bytes)
		if client.IsNotFound(err) || errors.Is(err, client.ErrFileChanged) {
			changed = advise(fmt.Errorf("%q of %s: %w or removed during the export", owner.Name, owner.Key, client.ErrFileChanged),
				"repeat the command, which keeps the downloaded files")
		} else if err != nil {
			return fmt.Errorf("file %q of %s: %w", owner.Name, owner.Key, err)
		}
		return nil
	}
	err = e.eachBatch(func(batch map[string]fileOwner) error {
		return transferEach(ctx, slices.Collect(maps.Values(batch)), fetch)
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
	folder, err := os.Open(e.folder)
	if err != nil {
		return nil // most exports have no folder
	}
	defer func() { _ = folder.Close() }()
	for {
		names, _ := folder.Readdirnames(filesPerBatch)
		if len(names) == 0 {
			return nil
		}
		if err := e.removeUnused(names); err != nil {
			return fmt.Errorf("it is complete, but a file of an earlier export remains: %w", err)
		}
	}
}

// removeUnused removes those of the folder's entries that only an earlier export has.
func (e *fileExport) removeUnused(names []string) error {
	err := e.eachBatch(func(batch map[string]fileOwner) error {
		names = slices.DeleteFunc(names, func(name string) bool { return batch[name].SHA256 != "" })
		return nil
	})
	for i := 0; i < len(names) && err == nil; i++ {
		if sum, notHex := hex.DecodeString(strings.TrimSuffix(names[i], ".unfinished")); notHex == nil && len(sum) == sha256.Size {
			err = os.Remove(filepath.Join(e.folder, names[i]))
		}
	}
	return err
}
