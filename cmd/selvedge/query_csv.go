package main

import (
	"bytes"
	"context"
	"io"

	"github.com/selvedge-db/selvedge/cmd/selvedge/columns"
	"github.com/selvedge-db/selvedge/rowfile"
)

// csvRows prints rows as CSV. Unless the columns were chosen it spools the rows, because the last one can add a column.
type csvRows struct {
	ctx       context.Context
	out       io.Writer
	options   rowfile.CSVOptions
	preferred []string           // the order of the columns that the query names
	writer    *rowfile.CSVWriter // used if the columns were chosen; created at the first row
	spool     rowfile.Spool
}

func (c *csvRows) row(text []byte) (err error) {
	if string(bytes.TrimSpace(text)) == "{}" { // an empty object has no fields to show as columns
		text = []byte(`{"` + valueColumn + `":{}}`)
	}
	if len(c.options.Columns) == 0 {
		return c.spool.Add(text)
	}
	if c.writer == nil {
		if c.writer, err = rowfile.NewCSVWriter(c.out, c.options); err != nil {
			return err
		}
	}
	return c.writer.Write(text)
}

func (c *csvRows) end() error {
	if c.writer != nil {
		return c.writer.Close()
	}
	options := c.options
	if options.Columns = columns.Sort(c.spool.Survey.Names(), c.preferred); len(options.Columns) == 0 {
		return nil // there are no rows
	}
	w, err := rowfile.NewCSVWriter(c.out, options)
	if err != nil {
		return err
	}
	return c.spool.WriteAll(c.ctx, w)
}

func (c *csvRows) release() { _ = c.spool.Close() }

// checkForm refuses an option that the output format would ignore.
func (f *queryFlags) checkForm(format string) error {
	if f.escapeFormulas && format != outputCSV {
		return usagef("--escape-formulas applies only to --output csv, not to %s", format)
	}
	return nil
}
