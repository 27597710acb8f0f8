package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/rowfile"
)

// checkRow returns the files of a row. It makes the row a bad one if the folder lacks any.
func (o *fileFolderFlags) checkRow(row *rowfile.Row) []client.FileInfo {
	files, asText := client.FilesOf(row.Document), hasFilesAsText(row.Document)
	if o.disabled && (len(files) > 0 || asText) {
		row.Document = withoutFiles(row.Document)
		return nil
	}
	if asText {
		row.Err = errors.New("_files describes files as text, without their bytes: add --no-files, or export again with selvedge export --with-definition")
	}
	for _, file := range files {
		if stat, err := os.Stat(filepath.Join(o.folder, file.SHA256)); o.folder == "" || err != nil || !stat.Mode().IsRegular() {
			row.Err = fmt.Errorf("the bytes of its file %q are missing: name the export's folder with --files, or add --no-files", file.Name)
			return nil
		}
	}
	return files
}

func hasFilesAsText(document []byte) bool {
	if !bytes.Contains(document, []byte(client.FilesMember)) {
		return false
	}
	var members map[string]any
	_ = json.Unmarshal(document, &members) // what is not an object has no files
	text, _ := members[client.FilesMember].(string)
	return len(client.FilesOf(fmt.Appendf(nil, "{%q:%s}", client.FilesMember, text))) > 0
}

func (o *fileFolderFlags) hasFolder() bool {
	_, err := os.Stat(o.folder)
	return err == nil && !o.disabled
}

func (o *fileFolderFlags) open(file client.FileInfo) (io.ReadCloser, error) {
	return os.Open(filepath.Join(o.folder, file.SHA256))
}

// sendWithFiles uploads the files of a batch before its rows, so that no document is ever without them.
func (r *importRun) sendWithFiles(ctx context.Context, b batch) ([]indexedRow, error) {
	var owners []*indexedRow
	for i := range b.good {
		if b.good[i].hasFiles {
			owners = append(owners, &b.good[i])
		}
	}
	if len(owners) == 0 {
		return r.send(ctx, b.first, b.good, "")
	}
	coll, err := r.client.Collection(ctx, r.flags.to)
	if err != nil {
		return nil, err
	}
	copier := client.FileCopier{Client: r.client, Collection: r.flags.to, Placement: coll.Placement, Open: r.flags.files.open}
	err = transferEach(ctx, owners, func(ctx context.Context, row *indexedRow) error {
		document, err := copier.Upload(ctx, row.Document)
		switch {
		case err == nil:
			row.Document = document
		case isRefusedFile(err):
			row.Err = err
		default:
			return fmt.Errorf("line %d: %w", row.Line, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	var ready, refused []indexedRow
	for _, row := range b.good {
		if row.Err == nil {
			ready = append(ready, row)
		} else {
			refused = append(refused, row)
		}
	}
	more, err := r.send(ctx, b.first, ready, "")
	copy(b.good, slices.Concat(ready, refused)) // send has marked the last written row
	return slices.SortedFunc(slices.Values(append(refused, more...)), func(x, y indexedRow) int { return int(x.index - y.index) }), err
}

// isRefusedFile reports whether an upload has failed because of its row, so that others may succeed.
func isRefusedFile(err error) bool {
	status := client.StatusOf(err)
	return asContentError(err) != nil || errors.Is(err, client.ErrFileDamaged) || regionUnavailable(err) ||
		status == http.StatusUnsupportedMediaType || status == http.StatusGone
}

// haveSameFiles ignores the IDs, which differ for each upload.
func haveSameFiles(a, b []byte) bool {
	return slices.EqualFunc(client.FilesOf(a), client.FilesOf(b), func(x, y client.FileInfo) bool {
		x.ID = y.ID
		return x == y
	})
}
