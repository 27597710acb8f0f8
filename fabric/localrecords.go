package fabric

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv"
)

// RecordWrite stores a record, a raw key and value that is not replicated, as part of a Transaction. Records hold state such as the
// progress of MQTT sessions through a stream: there are too many sessions for ordinary consumer offsets (PositionWrite), and their state
// changes too often for documents. Like offsets, records bypass the replication log and are part of backups. They also survive when a
// snapshot from another location replaces this location's copy of the fabric.
//
// The caller chooses keys and formats, and is the only writer of its keys. Keys that begin with a zero byte are reserved for
// HoldKey. If a transaction both removes and stores a key, the key is stored.
type RecordWrite struct {
	Key  string
	Data []byte // nil removes the record
}

func recordKey(keys layout.Keys, key string) []byte {
	return append(keys.State(layout.StateRecords), key...)
}

func (p *Prepared) addRecords(c *Core, writes []RecordWrite) {
	for _, w := range writes {
		if put := (sequencer.Put{Key: recordKey(c.keys, w.Key), Value: w.Data}); w.Data == nil {
			p.Deletes = append(p.Deletes, put)
		} else {
			p.Puts = append(p.Puts, put)
		}
	}
}

// Record returns the data that a RecordWrite stored under a key.
func (ss *Streams) Record(v *View, key string) (data []byte, found bool, err error) {
	return v.reader.Get(recordKey(ss.core.keys, key))
}

// EachRecordKey visits the keys of the records in [from, to) in order, until visit returns false.
func (ss *Streams) EachRecordKey(v *View, from, to string, visit func(key string) bool) error {
	prefix := len(recordKey(ss.core.keys, ""))
	it, err := v.reader.Scan(recordKey(ss.core.keys, from), recordKey(ss.core.keys, to))
	if err != nil {
		return err
	}
	defer func() { _ = it.Close() }()
	for more := true; more && it.Next(); {
		more = visit(string(it.Key()[prefix:]))
	}
	return it.Err()
}

// NumberingEpoch returns the epoch within which a stream's batch numbers are valid. A stream stores its messages in batches, which each
// location numbers for itself. Installing a snapshot renumbers the batches of replicated streams, and so starts a new epoch.
func (ss *Streams) NumberingEpoch(stream *Collection) uint32 {
	if stream.Local {
		return 0
	}
	return ss.core.line // line changes each time a snapshot is installed
}

// HoldKey returns the key of a hold: a record that keeps retention from deleting the batch with the given number and all later
// ones, as a consumer offset does. identity is the stream's Identity().Text(), and owner names the reader. Holds sort by numbering and
// number, so retention reads only the first and the last, however many there are.
func HoldKey(identity string, numbering uint32, number uint64, owner string) string {
	return holdPrefix(identity) + string(layout.Long(layout.Number(nil, numbering), number)) + owner
}

func holdPrefix(identity string) string { return "\x00" + identity + "\x00" }

// firstHeld returns the number of the first batch that a hold keeps. A hold from an earlier NumberingEpoch keeps all batches.
func (ss *Streams) firstHeld(stream *schema.Collection) (uint64, error) {
	space := recordKey(ss.core.keys, holdPrefix(stream.Identity().Text()))
	it, err := ss.core.db.Scan(space, layout.End(space))
	if err != nil {
		return 0, err
	}
	defer func() { _ = it.Close() }()
	first := uint64(math.MaxUint64)
	for _, seek := range []func() bool{it.Next, it.Last} {
		if !seek() {
			break
		}
		hold := it.Key()[len(space):]
		if len(hold) < 12 { // the numbering (4 bytes) and the batch number (8)
			return 0, fmt.Errorf("the hold %x is too short: %w", it.Key(), kv.ErrCorrupt)
		}
		if binary.BigEndian.Uint32(hold) != ss.NumberingEpoch(stream) {
			return 0, nil
		}
		first = min(first, binary.BigEndian.Uint64(hold[4:]))
	}
	return first, it.Err()
}
