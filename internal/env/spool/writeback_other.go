//go:build !linux

package spool

import "os"

// writeBack leaves it to the system when dirty pages are written.
func writeBack(*os.File, int64, int64) error { return nil }
