package pipelinerunner

import (
	"errors"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// A pipeline (a streaming SQL job) splits its input into partitions. To resume after a crash or failover, each partition commits a
// record of how far it has read and of its operator state, such as open windows, which package flow encodes. Version 1 holds all that
// state inline. Version 2 names a state table, a separate key-value store. Only earlier releases write version 1.
//
//	version 1: input positions | a version 1 state of package flow
//	version 2: input positions | tableTag | name | local at | bytes | steps | 2 * oldEventMs + 1 if state was lost | flow.Run.Header
//
// Numbers are varints, and the name is prefixed with its length. fabric.JoinInputPositions describes the positions, which may be absent.
const tableTag = 0xf1

// record is the decoded record of a partition.
type record struct {
	positions []fabric.InputPosition
	table     tableInfo // zero in version 1
	flow      []byte    // the part that package flow reads
}

// tableInfo describes the state table of a partition.
type tableInfo struct {
	name    string       // the partition that created the table; a partition that inherits it keeps this name
	localAt clock.Origin // the only location that has the table, if @App:state('local') turns replication off; 0 otherwise
	bytes   int64
	steps   uint64 // counts commits, so that each record differs from the last and a writer notices commits by others
	lost    bool   // the partition lost its unreplicated table and restarted empty

	oldEventMs int64 // when the partition last took an event that may lack a migration; 0 for never
}

// storedName returns the name in the table's fabric.TableID.
func (t tableInfo) storedName() string {
	if t.localAt != 0 {
		return localPrefix(t.localAt) + t.name
	}
	return t.name
}

func (r *record) hasTable() bool { return r.table.name != "" }

func (r *record) encode() []byte {
	if !r.hasTable() {
		return fabric.JoinInputPositions(r.positions, r.flow)
	}
	b, marks := codec.AppendBytes([]byte{tableTag}, []byte(r.table.name)), uint64(r.table.oldEventMs)<<1
	if r.table.lost {
		marks |= 1
	}
	for _, n := range []uint64{uint64(r.table.localAt), uint64(r.table.bytes), r.table.steps, marks} {
		b = codec.AppendUvarint(b, n)
	}
	return fabric.JoinInputPositions(r.positions, append(b, r.flow...))
}

func decodeRecord(data []byte) (r record, err error) {
	if r.positions, r.flow, err = fabric.SplitInputPositions(data); err != nil || len(r.flow) == 0 || r.flow[0] != tableTag {
		return r, err
	}
	dec := codec.NewReader("state of a pipeline", r.flow[1:])
	r.table = tableInfo{name: string(dec.Bytes()), localAt: clock.Origin(dec.Uvarint()), bytes: int64(dec.Uvarint()), steps: dec.Uvarint()}
	marks := dec.Uvarint()
	r.table.lost, r.table.oldEventMs = marks&1 == 1, int64(marks>>1)
	if r.flow = data[len(data)-dec.Len():]; dec.Err() == nil && !r.hasTable() {
		return r, errors.New("the state of a pipeline is damaged: its table has no name")
	}
	return r, dec.Err()
}

// checkpointIn returns where a partition continues in a stream: at its stored position, or else at its own start, or else where the
// pipeline starts.
func checkpointIn(streamID string, part partition.Partition, stored, starts []fabric.InputPosition) partition.Checkpoint {
	for _, i := range []struct {
		positions []fabric.InputPosition
		id        string
	}{{stored, streamID}, {starts, partitionStartID(streamID, part.Name)}, {starts, streamID}} {
		if at := indexOfPosition(i.positions, i.id); at >= 0 {
			return i.positions[at].Checkpoint
		}
	}
	return partition.Checkpoint{} // the stream was dropped and created again, so none of its messages has been read
}
