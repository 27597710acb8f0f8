package pipelinerunner

import (
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// The state of a partition is the state of its windows (flow.Run.State). A pipeline that has inputs without a subscription puts its positions in
// those streams first:
//
//	positionsTag | number of streams | for each: Collection.ID, checkpoint, each after its length | windows

// positionsTag is the first byte of a state with positions.
const positionsTag = 0xf0

// inputPosition is the position of a partition in an input without a subscription.
type inputPosition struct {
	streamID   string // Collection.ID
	checkpoint partition.Checkpoint
}

// appendPositions puts positions before the state of the windows.
func appendPositions(positions []inputPosition, windows []byte) []byte {
	if len(positions) == 0 {
		return windows
	}
	state := codec.AppendUvarint([]byte{positionsTag}, uint64(len(positions)))
	for _, p := range positions {
		state = codec.AppendBytes(codec.AppendBytes(state, []byte(p.streamID)), codec.AppendCheckpoint(nil, &p.checkpoint))
	}
	return append(state, windows...)
}

// splitState is the inverse of appendPositions.
func splitState(state []byte) (positions []inputPosition, windows []byte, err error) {
	if len(state) == 0 || state[0] != positionsTag {
		return nil, state, nil
	}
	r := codec.NewReader("state of a pipeline", state[1:])
	for n := r.Uvarint(); n > 0 && r.Err() == nil; n-- {
		p := inputPosition{streamID: string(r.Bytes())}
		checkpoint := r.Bytes()
		if r.Err() == nil {
			p.checkpoint, err = codec.DecodeCheckpoint(checkpoint)
		}
		if err != nil {
			return nil, nil, err
		}
		positions = append(positions, p)
	}
	return positions, state[len(state)-r.Len():], r.Err()
}

// Windows returns the part of a partition's state that package flow reads.
func Windows(state []byte) ([]byte, error) {
	_, windows, err := splitState(state)
	return windows, err
}

// checkpointIn returns where a partition continues in a stream: at its stored position, or else where the pipeline starts.
func checkpointIn(streamID string, stored, starts []inputPosition) partition.Checkpoint {
	for _, p := range slices.Concat(stored, starts) {
		if p.streamID == streamID {
			return p.checkpoint
		}
	}
	return partition.Checkpoint{} // the stream was dropped and created again, so none of its messages has been read
}
