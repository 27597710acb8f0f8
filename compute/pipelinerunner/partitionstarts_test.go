package pipelinerunner

import (
	"testing"

	"github.com/selvedge-db/selvedge/stream/partition"
)

func TestStoredStartOfAPartition(t *testing.T) {
	t.Parallel()
	// The stream 7 begins at its first message, and its partition 0 after the time 5 of origin 1.
	const stored = "8AIBNwMBAAADNy8wDgEBAAAAAAAAAAUBAQUA"
	starts := (&Definition{starts: stored}).startPositions()
	if own := checkpointIn("7", partition.Whole(), nil, starts); own.Done.At(1) != 5 {
		t.Errorf("partition 0 starts at %v", own)
	}
	if other := checkpointIn("7", partition.Partition{Name: "1"}, nil, starts); len(other.Done) != 0 {
		t.Errorf("partition 1 starts at %v", other)
	}
}
