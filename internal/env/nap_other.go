//go:build !linux

package env

import (
	"runtime"
	"time"
)

// Napper only yields, because this system has no sleep shorter than a millisecond.
type Napper struct{}

// Nap yields the processor.
func (*Napper) Nap(time.Duration) { runtime.Gosched() }

// Wake does nothing.
func (*Napper) Wake() {}

// Close does nothing.
func (*Napper) Close() {}
