//go:build !unix

package env

import (
	"errors"
	"io"
	"os"
	"time"
)

// Replies is the reading end of a low-latency pipe. This system does not support it.
type Replies struct {
	io.ReadCloser
	Timeout time.Duration
}

// RepliesOf closes the pipe, and fails.
func RepliesOf(pipe *os.File) (*Replies, error) {
	return nil, errors.Join(errors.ErrUnsupported, pipe.Close())
}
