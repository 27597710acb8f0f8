package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
	"github.com/selvedge-db/selvedge/rowfile"
)

// input is a file of rows, a pipe or the standard input.
type input struct {
	name string       // as the user gave it
	file *os.File     // nil for a standard input that is not a file
	info fs.FileInfo  // taken when the file was opened; nil unless it is a regular file
	id   fileIdentity // zero for an input that a later run cannot read again
	// pipe relays the bytes of an input that is not a regular file. Closing it ends a Read that waits for the writer.
	pipe          *io.PipeReader
	reader        progress.Reader // tracks how far the input was read
	stopAfterFunc func() bool     // unregisters the callback that closes the pipe when the context is done
}

// openInput opens a file, or with "-" the standard input. Reads fail once the context is done.
func (a *app) openInput(ctx context.Context, name string) (*input, error) {
	in := &input{name: name}
	stream := a.in
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		stream = file
	}
	in.file, _ = stream.(*os.File)
	if err := in.inspect(); err != nil {
		in.close()
		return nil, err
	}
	if in.info != nil {
		in.reader.At = cancelableFile{in.file, ctx.Err}
		return in, nil
	}
	pipe, writer := io.Pipe()
	go func() {
		_, err := io.Copy(writer, stream)
		_ = writer.CloseWithError(err)
	}()
	in.pipe, in.reader.R = pipe, pipe
	in.stopAfterFunc = context.AfterFunc(ctx, func() { _ = writer.CloseWithError(ctx.Err()) })
	return in, nil
}

// inspect sets info and id if the input is a regular file.
func (in *input) inspect() error {
	if in.file == nil {
		return nil
	}
	info, err := in.file.Stat()
	switch {
	case err != nil:
		return err
	case info.IsDir():
		return fmt.Errorf("%s is a folder", in.name)
	case !info.Mode().IsRegular():
		return nil
	case in.name == "-":
		// A program that ran before this one may have consumed the first lines.
		if offset, err := in.file.Seek(0, io.SeekCurrent); err == nil && offset == 0 {
			in.info = info
		}
		return nil
	}
	in.info = info
	in.id, err = identifyFile(in.file, info)
	return err
}

// cancelableFile lets an interrupt end a pass over a large file.
type cancelableFile struct {
	file   *os.File
	ctxErr func() error
}

func (f cancelableFile) ReadAt(p []byte, offset int64) (int, error) {
	if err := f.ctxErr(); err != nil {
		return 0, err
	}
	return f.file.ReadAt(p, offset)
}

// size returns the length in bytes, or 0 if it is unknown.
func (in *input) size() int64 {
	if in.info == nil {
		return 0
	}
	return in.info.Size()
}

// rowfileInput returns the input in the form that rowfile.Open takes. Only a regular file can be opened more than once.
func (in *input) rowfileInput() rowfile.Input {
	rows := rowfile.Input{Name: in.name, TempDir: os.TempDir(), Stream: &in.reader}
	if in.name == "-" {
		rows.Name = ""
	}
	if in.info != nil {
		rows.Stream, rows.At, rows.Size = nil, &in.reader, in.size()
	}
	return rows
}

// open starts a reader at the first row.
func (in *input) open(o rowfile.Options) (*rowfile.Reader, error) {
	reader, err := rowfile.Open(in.rowfileInput(), o)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", in.name, in.changedOr(err))
	}
	return reader, nil
}

var errInputChanged = errors.New("the file changed while it was read")

// changedOr returns errInputChanged if the file was written or replaced since it was opened, and otherwise err. A change takes
// precedence because it explains any error in the content.
func (in *input) changedOr(err error) error {
	if in.info == nil {
		return err
	}
	current, statErr := in.file.Stat()
	if statErr != nil {
		return statErr
	}
	if current.Size() != in.info.Size() || !current.ModTime().Equal(in.info.ModTime()) {
		return errInputChanged
	}
	if byName, statErr := os.Stat(in.name); in.name != "-" && statErr == nil && !os.SameFile(byName, current) {
		return errInputChanged
	}
	return err
}

// interrupt ends a read that waits for a pipe.
func (in *input) interrupt() {
	if in.pipe != nil {
		in.stopAfterFunc()
		_ = in.pipe.Close()
	}
}

func (in *input) close() {
	in.interrupt()
	if in.name != "-" {
		_ = in.file.Close() // it was only read
	}
}
