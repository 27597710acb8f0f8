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
//	name = [TagFormat | a tag for every message] | [originals, see originals.go] | traceFormat | runs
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
	tags, originals, _ := splitName(r.Producer.Name, r.Unread)
	traces := []byte(traceFormat)
	for _, run := range runs {
		var ids [tracing.ContextBytes]byte
		copy(ids[:], run.Trace)
		traces = append(binary.BigEndian.AppendUint32(traces, uint32(run.From)), ids[:]...)
	}
	return withName(batch, &r, joinName(tags, originals, string(traces), r.Unread))
}

// TraceAt returns the trace context of the message at index, given the producer name of a batch of count messages.
func TraceAt(producer string, count, index int) tracing.Context {
	_, _, traces := splitName(producer, count)
	runs, ok := strings.CutPrefix(traces, traceFormat)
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
