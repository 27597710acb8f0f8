// Package testsize chooses how much a run tests, by the variable TEST_SIZE.
//
//	quick  `make test`: few seeds and rounds, and no long tests
//	short  `make ci`: few seeds and rounds, and every test
//	full   `make nightly`, and a plain `go test`
//
// A test has the same assertions at all sizes. The flag -short is unsuitable, because the library rapid then runs too few cases to satisfy
// the tests' coverage counters.
package testsize

import (
	"os"
	"testing"
)

func quick() bool { return os.Getenv("TEST_SIZE") == "quick" }

// Short reports whether random tests run at their smaller size.
func Short() bool { return quick() || os.Getenv("TEST_SIZE") == "short" }

// Of returns the size that applies.
func Of[N int | int64 | uint64](short, full N) N {
	if Short() {
		return short
	}
	return full
}

// Long leaves a story with real processes or a long simulation out of a quick run. In CI it always runs.
func Long(t *testing.T) {
	t.Helper()
	if quick() && os.Getenv("CI") == "" {
		t.Skip("a long test; `make test TEST_SIZE=short` runs it")
	}
}
