package messages

import (
	"encoding/binary"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
)

// An evicted location publishes its unreplicated messages again, and they get new ids. Its own readers may have handled them under the
// old ids, the originals. So the batch names those in its producer's name, between the tags (tags.go) and the trace contexts (traces.go):
//
//	name = [TagFormat | a tag for every message] | originalFormat | u32 number of runs | runs | [traceFormat | ...]
//	run  = u32 index of its first message | u32 number of messages | u32 origin | u64 time | u32 index of the first original
//
// Runs overlap if a message was published again more than once.
const (
	originalFormat   = "\x03"
	originalRunBytes = 24
	maxOriginals     = 64 // of one message; older ones are forgotten
)

// ID identifies a message at every location.
type ID struct {
	Stamp clock.Stamp
	Index uint32
}

// Originals has the earlier ids of each message of a batch, oldest first. It is nil if no message has any.
type Originals [][]ID

// At returns the earlier ids of the message at index.
func (o Originals) At(index int) []ID {
	if index >= len(o) {
		return nil
	}
	return o[index]
}

// splitName divides the producer name of a batch of count messages. tags and traces include their format byte.
func splitName(name string, count int) (tags, runs, traces string) {
	if strings.HasPrefix(name, TagFormat) {
		end := min(len(name), len(TagFormat)+count*TagBytes)
		tags, name = name[:end], name[end:]
	}
	rest, ok := strings.CutPrefix(name, originalFormat)
	if !ok || len(rest) < 4 {
		return tags, "", name
	}
	size := min(uint64(u32(rest)), uint64(len(rest)-4)/originalRunBytes) * originalRunBytes
	return tags, rest[4:][:size], rest[4:][size:]
}

// joinName is the inverse of splitName.
func joinName(tags, runs, traces string, count int) string {
	name := []byte(tags)
	if tags != "" && runs+traces != "" {
		name = AppendTags(name, count, TagFormat) // pads the tags, so that no run is read as one
	}
	if runs != "" {
		name = binary.BigEndian.AppendUint32(append(name, originalFormat...), uint32(len(runs)/originalRunBytes))
	}
	return string(name) + runs + traces
}

// withName returns a copy of a valid batch, whose head r has read, with another producer name.
func withName(batch []byte, r *codec.MessageReader, name string) []byte {
	head := codec.AppendMessagesHead(nil, r.Producer, r.Unread)
	return append(codec.AppendMessagesHead(nil, codec.Producer{Name: name}, r.Unread), batch[len(head):]...)
}

func u32(s string) uint32 { return binary.BigEndian.Uint32([]byte(s[:4])) }

// ReadOriginals decodes the producer name of a batch of count messages.
func ReadOriginals(producer string, count int) Originals {
	_, runs, _ := splitName(producer, count)
	return decodeRuns(runs, 0, count)
}

// decodeRuns returns the originals of the count messages that begin at index.
func decodeRuns(runs string, index, count int) (o Originals) {
	for ; runs != ""; runs = runs[originalRunBytes:] {
		first, length, original := int64(u32(runs)), int64(u32(runs[4:])), u32(runs[20:])
		stamp := clock.Stamp{Origin: clock.Origin(u32(runs[8:])), Time: clock.Time(binary.BigEndian.Uint64([]byte(runs[12:20])))}
		for i := max(first, int64(index)); i < min(first+length, int64(index+count)); i++ {
			if o == nil {
				o = make(Originals, count)
			}
			if ids := &o[i-int64(index)]; len(*ids) < maxOriginals {
				*ids = append(*ids, ID{stamp, original + uint32(i-first)})
			}
		}
	}
	return o
}

func (o Originals) encode() string {
	var runs []byte
	for generation, more := 0, true; more; generation++ {
		more = false
		at := func(i int) (id ID) {
			if ids := o.At(i); generation < len(ids) {
				id = ids[generation]
			}
			return id
		}
		for first, end := 0, 1; first < len(o); first, end = end, end+1 {
			id := at(first)
			if id == (ID{}) {
				continue
			}
			for at(end) == (ID{id.Stamp, id.Index + uint32(end-first)}) {
				end++
			}
			for _, n := range []uint32{uint32(first), uint32(end - first), uint32(id.Stamp.Origin)} {
				runs = binary.BigEndian.AppendUint32(runs, n)
			}
			runs, more = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(runs, uint64(id.Stamp.Time)), id.Index), true
		}
	}
	return string(runs)
}

// WithOriginals returns a copy of a valid batch with other originals. If it has none and gets none, it returns the batch itself.
func WithOriginals(batch []byte, o Originals) []byte {
	r := codec.ReadMessages(batch)
	tags, old, traces := splitName(r.Producer.Name, r.Unread)
	if runs := o.encode(); runs != old {
		return withName(batch, &r, joinName(tags, runs, traces, r.Unread))
	}
	return batch
}

// IDsOf returns all ids of each message of a batch with a stamp. They are its originals when it is published again.
func IDsOf(batch []byte, stamp clock.Stamp) Originals {
	r := codec.ReadMessages(batch)
	earlier, all := ReadOriginals(r.Producer.Name, r.Unread), make(Originals, r.Unread)
	for i := range all {
		ids := append(earlier.At(i), ID{stamp, uint32(i)})
		all[i] = ids[max(len(ids)-maxOriginals, 0):]
	}
	return all
}

// sliceName returns the producer name of a part of a batch: the count messages that begin at index. It has no trace contexts.
func sliceName(batch []byte, producer string, index, count int) string {
	head := codec.NewReader("batch of messages", batch) // codec.ReadMessages would copy the name for each part
	if len(head.Bytes()) == 0 {
		return ""
	}
	head.Uvarint() // Producer.Last
	tags, runs, _ := splitName(producer, int(head.Uvarint()))
	return joinName(SliceTags(tags, index, count), decodeRuns(runs, index, count).encode(), "", count)
}
