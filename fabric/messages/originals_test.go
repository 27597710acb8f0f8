package messages

import (
	"reflect"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
)

// TestStoredOriginals pins the format, with the tags before it and the trace contexts after it.
func TestStoredOriginals(t *testing.T) {
	t.Parallel()
	const trace, tag, payloads = "0123456789abcdefSPAN0123", "\x01\x04client01", "\x03\x00\x01a\x00\x01b\x00\x01c"
	first, second := clock.Stamp{Origin: 2, Time: 7}, clock.Stamp{Origin: 4, Time: 9}
	batch := WithTraces([]byte("\x0a"+tag+"\x00"+payloads), []TraceRun{{0, trace}})
	batch = WithOriginals(batch, IDsOf(batch, first))
	want := tag + strings.Repeat("\x00", 18) + "\x03\x00\x00\x00\x01" +
		"\x00\x00\x00\x00" + "\x00\x00\x00\x03" + "\x00\x00\x00\x02" + "\x00\x00\x00\x00\x00\x00\x00\x07" + "\x00\x00\x00\x00" + "\x02\x00\x00\x00\x00" + trace
	if got := codec.ReadMessages(batch).Producer.Name; got != want {
		t.Errorf("stored %q, want %q", got, want)
	}

	batch = WithTraces(WithOriginals(batch, IDsOf(batch, second)), []TraceRun{{1, trace}})
	name := codec.ReadMessages(batch).Producer.Name
	all := Originals{{{first, 0}, {second, 0}}, {{first, 1}, {second, 1}}, {{first, 2}, {second, 2}}}
	if got := ReadOriginals(name, 3); !reflect.DeepEqual(got, all) || TraceAt(name, 3, 1) != trace || SliceTags(name, 0, 1) != tag {
		t.Errorf("after a second eviction the originals are %v, and the name is %q", got, name)
	}
	if got := ReadOriginals(sliceName(batch, name, 1, 2), 2); !reflect.DeepEqual(got, all[1:]) {
		t.Errorf("a part of the batch has the originals %v", got)
	}
	gaps := Originals{{{first, 4}}, nil, {{first, 1}, {second, 0}}}
	if got := ReadOriginals(codec.ReadMessages(WithOriginals(batch, gaps)).Producer.Name, 3); !reflect.DeepEqual(got, gaps) {
		t.Errorf("got %v, want %v", got, gaps)
	}
}

func FuzzOriginals(f *testing.F) {
	f.Add("\x03\x00\x00\x00\x01\x00\x00\x00\x01\xff\xff\xff\xff"+strings.Repeat("\x01", 16), uint8(3))
	f.Add("\x01\x00\x03\xff\xff\xff\xff", uint8(0))
	f.Fuzz(func(t *testing.T, name string, count uint8) {
		if o := ReadOriginals(name, int(count)); o != nil && len(o) != int(count) {
			t.Errorf("%d messages have %d lists of originals", count, len(o))
		}
	})
}
