package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/selvedge-db/selvedge/rowfile"
)

// previewDocuments is how many documents a dry run shows.
const previewDocuments = 5

// importPreview is the result of a dry run.
type importPreview struct {
	Rows      int64             `json:"rows"` // the rows that were read without an error
	BadRows   int64             `json:"badRows"`
	Detected  rowfile.Detected  `json:"detected"`
	Documents []json.RawMessage `json:"documents"`
	Warnings  []string          `json:"warnings,omitempty"`
}

// previewImport is the dry run: it reads the whole input without contacting a server. It fails if the input itself would make an import fail.
func (a *app) previewImport(ctx context.Context, file string, o importFlags) error {
	in, err := a.openInput(ctx, file)
	if err != nil {
		return fmt.Errorf("import: %w", err)
	}
	defer in.close()
	source, err := in.open(o.readOptions)
	if err != nil {
		return err
	}
	defer func() { _ = source.Close() }() // it was only read
	report := a.beginReport(in, source, "read", o.quiet)
	p := importPreview{Documents: []json.RawMessage{}}
	err = in.changedOr(p.read(source, &o.files, report))
	report.end(source)
	p.Detected, p.Warnings = source.Detected(), source.Warnings()
	if printErr := a.print(p, p.print); printErr != nil {
		return printErr
	}
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	if p.BadRows > 0 && o.onError == "stop" {
		return advise(fmt.Errorf("%s: an import would stop at the first bad row", file), "correct the rows, or leave them out with --on-error skip")
	}
	return nil
}

// read counts all rows and reports the bad ones.
func (p *importPreview) read(source *rowfile.Reader, files *fileFolderFlags, report *rowReport) error {
	var bad []indexedRow
	defer func() { report.printBadRows(bad, nil) }()
	for {
		row, err := source.Next()
		files.checkRow(&row)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case row.Err != nil:
			p.BadRows++
			bad = append(bad, indexedRow{Row: row})
		default:
			if p.Rows++; p.Rows <= previewDocuments {
				p.Documents = append(p.Documents, row.Document)
			}
		}
		if (p.Rows+p.BadRows)%maxBatchRows == 0 {
			report.printBadRows(bad, nil)
			report.progress.Rows(maxBatchRows)
			bad = bad[:0]
		}
	}
}

func (p importPreview) print(w io.Writer) {
	if len(p.Detected.Columns) > 0 {
		t := &table{head: []string{"COLUMN", "TYPE"}}
		for _, c := range p.Detected.Columns {
			t.add(c.Name, c.Type)
		}
		t.print(w)
		fmt.Fprintln(w)
	}
	for _, document := range p.Documents {
		var line bytes.Buffer
		_ = json.Compact(&line, document) // the reader has checked it
		fmt.Fprintln(w, &line)
	}
	fmt.Fprintf(w, "readable %d, bad %d; nothing was written\n", p.Rows, p.BadRows)
}
