package delivery

import (
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/stream/subscription"
)

// ReadFunc visits the batches of a stream from a number on, as Stream.Read does.
type ReadFunc func(from uint64, visit func(number uint64, messages []Message) bool) error

// Scan is one bounded read of the messages after an offset. Subscriptions, pipelines and plain readers all read streams with it.
type Scan struct {
	After  subscription.ID
	Wanted func(*Message) bool // nil for all

	// The scan ends with the batch that reaches one of these limits. Only returned messages count, so skipping a long batch does not end it.
	MaxMessages, MaxBytes int
	Exact                 bool // the scan ends within a batch, so that it never exceeds MaxMessages
}

// ScanResult is the result of a Scan.
type ScanResult struct {
	Messages []Message
	End      subscription.ID // the offset at which the next scan continues
	More     bool            // a limit has ended the scan, so the stream may have more
}

// Run reads a stream. The messages of the result reuse the memory of buffer.
func (s Scan) Run(read ReadFunc, buffer []Message) (ScanResult, error) {
	out, from, bytes := ScanResult{Messages: buffer[:0], End: s.After}, s.After.Number, 0
	if s.After.Index == math.MaxUint32 {
		from++
	}
	err := read(from, func(number uint64, batch []Message) bool {
		if s.Wanted == nil {
			out.Messages = slices.Grow(out.Messages, min(len(batch), s.MaxMessages))
		}
		for i := range batch {
			m := &batch[i]
			if !s.After.Less(m.ID) || s.Wanted != nil && !s.Wanted(m) {
				continue
			}
			if out.More = s.Exact && len(out.Messages) == s.MaxMessages; out.More {
				return false
			}
			out.Messages, out.End, bytes = append(out.Messages, *m), m.ID, bytes+m.size()
		}
		out.End = subscription.Before(number + 1)
		out.More = bytes >= s.MaxBytes || !s.Exact && len(out.Messages) >= s.MaxMessages
		return !out.More
	})
	return out, err
}
