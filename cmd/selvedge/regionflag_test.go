package main

import "testing"

func TestEmptyRegionIsRefused(t *testing.T) {
	t.Parallel()
	runWith(t, "", []string{"SELVEDGE_URL=http://127.0.0.1:1"}, "collection", "truncate", "c", "--region", "", "--yes").want(t, exitUsage, "--region is empty")
}
