// Package testrace lets a test say that it does not run under the race detector. CI also runs every test without the detector.
package testrace

import "testing"

// Exclude ends the test if the race detector is on. The reason continues "this test is not raced, because".
func Exclude(t *testing.T, reason string) {
	t.Helper()
	if enabled {
		t.Skip("not raced, because " + reason)
	}
}
