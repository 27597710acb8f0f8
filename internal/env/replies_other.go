//go:build !unix

package env

import (
	"errors"
	"io"
	"os"
	"time"
)

// Replies is the reading end of a pipe on which answers come soon. This system has none.
type Replies struct {
	io.ReadCloser
	Within time.Duration
}

// RepliesOf closes the pipe, and fails.
func RepliesOf(pipe *os.File) (*Replies, error) {
	return nil, errors.Join(errors.ErrUnsupported, pipe.Close())
}
