package api

import "testing"

func TestTombstoneKeyOfVersion1(t *testing.T) {
	t.Parallel()
	if got := tombstoneKey("jobs", "all"); got != "removed1-15615" {
		t.Error(got)
	}
}
