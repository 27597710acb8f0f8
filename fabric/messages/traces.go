package messages

import (
	"encoding/binary"
	"sort"
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/internal/tracing"
)

// A batch stores the trace contexts of its messages in the name of its producer, where earlier versions do not look. They
// follow the tags, the fixed-size metadata of each message that tags.go stores in the same field:
//
//	name = [TagFormat | a tag for every message] | traceFormat | runs
//	run  = u32 index of its first message | trace id | span id      the ids are zeros for messages without a trace
//
// A message property would be visible to readers, and would count against the size of the message.
const (
	traceFormat = "\x02"
	indexBytes  = 4
	runBytes    = indexBytes + tracing.ContextBytes
)

// TraceRun gives a trace context to the messages of a batch from an index up to that of the next run.
type TraceRun struct {
	From  int
	Trace tracing.Context
}

// WithTraces returns a copy of a valid batch with the given runs, which must be sorted by From. Without runs it returns the batch itself.
func WithTraces(batch []byte, runs []TraceRun) []byte {
	if len(runs) == 0 {
		return batch
	}
	r := codec.ReadMessages(batch)
	name := []byte(SliceTags(r.Producer.Name, 0, r.Unread))
	if len(name) > 0 {
		name = AppendTags(name, r.Unread, TagFormat) // pads the tags, so that no run is read as one
	}
	name = append(name, traceFormat...)
	for _, run := range runs {
		var ids [tracing.ContextBytes]byte
		copy(ids[:], run.Trace)
		name = append(binary.BigEndian.AppendUint32(name, uint32(run.From)), ids[:]...)
	}
	head := codec.AppendMessagesHead(nil, r.Producer, r.Unread)
	return append(codec.AppendMessagesHead(nil, codec.Producer{Name: string(name)}, r.Unread), batch[len(head):]...)
}

// TraceAt returns the trace context of the message at index, given the producer name of a batch of count messages.
func TraceAt(producer string, count, index int) tracing.Context {
	if tags, ok := strings.CutPrefix(producer, TagFormat); ok {
		producer = tags[min(len(tags), count*TagBytes):]
	}
	runs, ok := strings.CutPrefix(producer, traceFormat)
	if !ok {
		return ""
	}
	next := sort.Search(len(runs)/runBytes, func(i int) bool {
		return binary.BigEndian.Uint32([]byte(runs[i*runBytes:][:indexBytes])) > uint32(index)
	})
	if next == 0 {
		return ""
	}
	ids := runs[(next-1)*runBytes+indexBytes : next*runBytes]
	if strings.TrimLeft(ids, "\x00") == "" {
		return ""
	}
	return tracing.Context(ids)
}
