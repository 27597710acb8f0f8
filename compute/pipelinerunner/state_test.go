package pipelinerunner

import (
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
)

// recordSample pins the stored format of a partition's state record.
const recordSample = "\xf1\x0215\x03\xac\x02\x09\x01header"

func TestRecordSample(t *testing.T) {
	t.Parallel()
	want := record{table: tableInfo{name: "15", localAt: 3, bytes: 300, steps: 9, lost: true}, flow: []byte("header")}
	if got, err := decodeRecord([]byte(recordSample)); err != nil || !reflect.DeepEqual(got, want) || string(want.encode()) != recordSample {
		t.Errorf("the sample decodes to %+v, %v, and is encoded as %q", got, err, want.encode())
	}
	want.table.oldEventMs = 2
	const withOldEvent = "\xf1\x0215\x03\xac\x02\x09\x05header"
	if got, err := decodeRecord([]byte(withOldEvent)); err != nil || !reflect.DeepEqual(got, want) || string(want.encode()) != withOldEvent {
		t.Errorf("the sample with an old event decodes to %+v, %v, and is encoded as %q", got, err, want.encode())
	}
}

func FuzzRecord(f *testing.F) {
	f.Add([]byte(recordSample))
	f.Add(fabric.JoinInputPositions([]fabric.InputPosition{{StreamID: "s"}}, []byte(recordSample)))
	f.Fuzz(func(t *testing.T, data []byte) {
		if r, err := decodeRecord(data); err == nil && r.hasTable() {
			if again, err := decodeRecord(r.encode()); err != nil || !reflect.DeepEqual(again, r) {
				t.Errorf("%+v becomes %+v, %v", r, again, err)
			}
		}
	})
}
