package rowfile

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"io"

	"github.com/selvedge-db/selvedge/internal/env/spool"
)

// maxSpoolMemory is how many bytes of rows a Spool keeps in memory before it moves them to a temporary file.
const maxSpoolMemory = 1 << 20

// Spool buffers rows that can be read only once, until Survey has seen them all and so knows the CSV columns. The caller must call Close.
type Spool struct {
	Survey Survey
	// TempDir is the folder of the temporary file. Empty selects the system's.
	TempDir string

	file *spool.File
	tail []byte // the rows after those of the file, each prefixed with its length
}

// Add surveys and keeps one row.
func (s *Spool) Add(row []byte) (err error) {
	if err := s.Survey.Add(row); err != nil {
		return err
	}
	if s.tail = append(binary.AppendUvarint(s.tail, uint64(len(row))), row...); len(s.tail) < maxSpoolMemory {
		return nil
	}
	if s.file == nil {
		if s.file, err = spool.New(s.TempDir); err != nil {
			return err
		}
	}
	_, err = s.file.Write(s.tail)
	s.tail = s.tail[:0]
	return err
}

// WriteAll writes all rows and closes the writer.
func (s *Spool) WriteAll(ctx context.Context, w *CSVWriter) error {
	var all io.Reader = bytes.NewReader(s.tail)
	if s.file != nil {
		all = io.MultiReader(io.NewSectionReader(s.file, 0, s.file.Size()), all)
	}
	in := bufio.NewReaderSize(all, 64<<10)
	var row bytes.Buffer
	for range s.Survey.rows {
		if err := ctx.Err(); err != nil {
			return err
		}
		size, err := binary.ReadUvarint(in)
		if err != nil {
			return err
		}
		row.Reset()
		if _, err := io.CopyN(&row, in, int64(size)); err != nil {
			return err
		}
		if err := w.Write(row.Bytes()); err != nil {
			return err
		}
	}
	return w.Close()
}

// Close removes the temporary file.
func (s *Spool) Close() error {
	if s.file == nil {
		return nil
	}
	return s.file.Close()
}
