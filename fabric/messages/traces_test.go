package messages

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/internal/tracing"
)

// TestStoredTraces pins the stored format of trace contexts: run-length encoded in a batch's producer name, after the per-message metadata (tags).
func TestStoredTraces(t *testing.T) {
	t.Parallel()
	const trace, tag = "0123456789abcdefSPAN0123", "\x01\x04client01"
	const payloads = "\x03\x00\x01a\x00\x01b\x00\x01c"
	runs := "\x02\x00\x00\x00\x01" + trace + "\x00\x00\x00\x02" + strings.Repeat("\x00", 24)
	padded := tag + strings.Repeat("\x00", 18)
	for _, c := range []struct{ batch, stored, tags string }{
		{"\x00" + payloads, "\x39" + runs + "\x00" + payloads, ""},
		{"\x0a" + tag + "\x00" + payloads, "\x55" + padded + runs + "\x00" + payloads, padded},
	} {
		if got := WithTraces([]byte(c.batch), []TraceRun{{1, trace}, {2, ""}}); string(got) != c.stored {
			t.Errorf("stored %q, want %q", got, c.stored)
		}
		name := codec.ReadMessages([]byte(c.stored)).Producer.Name
		if n, _, err := codec.CheckMessages([]byte(c.stored)); n != 3 || err != nil || SliceTags(name, 0, 3) != c.tags {
			t.Errorf("a reader that knows no traces gets %d messages, the tags %q, %v", n, SliceTags(name, 0, 3), err)
		}
		for i, want := range []tracing.Context{"", trace, ""} {
			if got := TraceAt(name, 3, i); got != want {
				t.Errorf("message %d has the trace %q, want %q", i, got, want)
			}
		}
		for n := range len(name) {
			if got := TraceAt(name[:n], 3, 1); got != "" && got != trace {
				t.Errorf("the first %d bytes give %q", n, got)
			}
		}
	}
}
