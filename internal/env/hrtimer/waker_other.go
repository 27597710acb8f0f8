//go:build !linux

package hrtimer

import "time"

// Waker does nothing on this system.
type Waker struct{}

// After does nothing.
func (*Waker) After(time.Duration) {}

// Close does nothing.
func (*Waker) Close() {}
