package files

import (
	"context"
	"io"

	"github.com/selvedge-db/selvedge/api"
)

// heldContent is the content of a file that fails after an erasure in its scope.
type heldContent struct {
	io.ReadSeekCloser
	ctx     context.Context
	held    api.HeldResult
	unguard func()
}

func (c heldContent) Close() error {
	c.unguard()
	return c.ReadSeekCloser.Close()
}

func (c heldContent) Read(p []byte) (int, error) {
	if err := c.held.Check(c.ctx); err != nil {
		return 0, err
	}
	return c.ReadSeekCloser.Read(p)
}

// WriteTo lets the content pass on its own buffers.
func (c heldContent) WriteTo(w io.Writer) (int64, error) {
	return io.Copy(heldWriter{c, w}, c.ReadSeekCloser)
}

type heldWriter struct {
	content heldContent
	to      io.Writer
}

func (w heldWriter) Write(p []byte) (int, error) {
	if err := w.content.held.Check(w.content.ctx); err != nil {
		return 0, err
	}
	return w.to.Write(p)
}
