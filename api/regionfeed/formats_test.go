package regionfeed

import (
	"bytes"
	"encoding/gob"
	"testing"
	"time"
)

// Gob matches fields by name, so the sample has the names and numbers of version 1.
func TestRequestOfVersion1(t *testing.T) {
	t.Parallel()
	sample, err := Encode(struct {
		Step     uint8
		Session  string
		Pipe     uint64
		Messages [][]byte
	}{5, "17", 2, [][]byte{[]byte("ack"), nil}})
	var r request
	if err != nil || Decode(sample, &r) != nil || r.Step != stepSend || r.Session != "17" || r.Pipe != 2 || len(r.Messages) != 2 {
		t.Errorf("%+v, %v", r, err)
	}
}

// A member that runs 0.4.0 writes items without dates.
func TestItemsOfVersion1(t *testing.T) {
	t.Parallel()
	type sampleDate struct {
		At     int64
		Purges uint64
	}
	for want, values := range map[date][]any{{}: {"item"}, {At: time.Minute, Purges: 3}: {sampleDate{60e9, 3}, "item"}} {
		var data bytes.Buffer
		encoder := gob.NewEncoder(&data)
		for _, v := range values {
			if err := encoder.Encode(v); err != nil {
				t.Fatal(err)
			}
		}
		source := remoteSource[string]{pipe: &pipe{link: new(link), dated: len(values) > 1}, decoder: gob.NewDecoder(&data)}
		if item, err := source.Next(t.Context()); err != nil || item != "item" || source.last != want {
			t.Errorf("read %q of %+v, %v", item, source.last, err)
		}
	}
}
