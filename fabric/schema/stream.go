package schema

import (
	"time"

	"github.com/selvedge-db/selvedge/value"
)

// ExtraStream is the key in CollectionSpec.Extra that declares a stream: {"retention": MILLISECONDS, "whole": UNIX MILLISECONDS,
// "compact": UNIX MILLISECONDS}.
const ExtraStream = "stream"

// StreamSpec declares a stream.
type StreamSpec struct {
	// Retention is the minimum time for which messages are kept. They then stay until the stored positions of all readers have passed them, but at
	// most for twice the retention. 0 means DefaultRetention.
	Retention time.Duration
	// CompleteFromMs is the Unix time in milliseconds from which the stream is complete. Some locations may have deleted older messages under an
	// earlier, shorter retention.
	CompleteFromMs int64
	// Compact keeps the last message of each key beyond the retention. It is the Unix time in milliseconds from which this holds: no
	// location has deleted such a message that was published since. It is 0 for a stream that is not compacted.
	Compact int64
}

// CompactAll is the StreamSpec.Compact of a stream that is compacted from its creation.
const CompactAll = 1

// DefaultRetention is the retention of streams that declare none.
const DefaultRetention = 3 * 24 * time.Hour

// EffectiveRetention returns the retention, or DefaultRetention if none is declared.
func (s *StreamSpec) EffectiveRetention() time.Duration {
	if s.Retention <= 0 {
		return DefaultRetention
	}
	return s.Retention
}

// text encodes the declaration as the value of an option.
func (s *StreamSpec) text() string {
	members := []value.Member{{Name: "retention", Value: value.Int(s.Retention.Milliseconds())}}
	if s.CompleteFromMs != 0 {
		members = append(members, value.Member{Name: "whole", Value: value.Int(s.CompleteFromMs)})
	}
	if s.Compact != 0 {
		members = append(members, value.Member{Name: "compact", Value: value.Int(s.Compact)})
	}
	return string(value.AppendJSON(nil, value.Object(members...)))
}

// readStream returns nil if the text declares no stream.
func readStream(text string) *StreamSpec {
	if text == "" {
		return nil
	}
	d, _ := value.Parse([]byte(text), value.DefaultLimits)
	ms, _ := integer(d, "retention")
	whole, _ := integer(d, "whole")
	compact, _ := integer(d, "compact")
	return &StreamSpec{Retention: time.Duration(max(ms, 0)) * time.Millisecond, CompleteFromMs: whole, Compact: compact}
}

// EncodeChanged returns the text for CollectionSpec.Extra that declares the stream with a new retention and compaction setting.
// The clocks of locations differ by less than maxSkewMs.
func (s *StreamSpec) EncodeChanged(retention time.Duration, compact bool, wallMs, maxSkewMs int64) string {
	next := StreamSpec{Retention: retention, CompleteFromMs: max(s.CompleteFromMs, wallMs+maxSkewMs-s.EffectiveRetention().Milliseconds())}
	if next.Compact = s.Compact; !compact {
		next.Compact = 0
	} else if s.Compact == 0 {
		next.Compact = max(next.CompleteFromMs, CompactAll)
	}
	return next.text()
}
