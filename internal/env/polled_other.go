//go:build !unix

package env

import "os"

// Polled returns pipe unchanged, because this system cannot poll pipes.
func Polled(pipe *os.File) *os.File { return pipe }

// InheritedPipe returns nil, because this system does not pass pipes by number.
func InheritedPipe(int) *os.File { return nil }
