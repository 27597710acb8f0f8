// Package testsize chooses how many seeds or rounds a random test runs.
//
// `make test` and `make ci` set TEST_SIZE=short. `make test-full` and a plain `go test` do not. A test has the same assertions at both sizes.
//
// The flag -short is unsuitable, because the library rapid then runs too few cases to satisfy the tests' coverage counters.
package testsize

import "os"

// Short reports whether random tests run at their smaller size.
func Short() bool { return os.Getenv("TEST_SIZE") == "short" }

// Of returns the size that applies.
func Of[N int | int64 | uint64](short, full N) N {
	if Short() {
		return short
	}
	return full
}
