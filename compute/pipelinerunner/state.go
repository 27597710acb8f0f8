package pipelinerunner

import (
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// Windows returns the part of a partition's state that package flow reads.
func Windows(state []byte) ([]byte, error) {
	_, windows, err := fabric.SplitInputPositions(state)
	return windows, err
}

// checkpointIn returns where a partition continues in a stream: at its stored position, or else where the pipeline starts.
func checkpointIn(streamID string, stored, starts []fabric.InputPosition) partition.Checkpoint {
	for _, p := range slices.Concat(stored, starts) {
		if p.StreamID == streamID {
			return p.Checkpoint
		}
	}
	return partition.Checkpoint{} // the stream was dropped and created again, so none of its messages has been read
}
