package mqtt

import (
	"encoding/json"
	"testing"

	"github.com/selvedge-db/selvedge/api/regionfeed"
)

func TestRecheckOfVersion1(t *testing.T) {
	t.Parallel()
	if data, err := json.Marshal(partInput{Call: 4, Recheck: true}); err != nil || string(data) != `{"call":4,"recheck":true}` {
		t.Errorf("wrote %s, %v", data, err)
	}
	data, err := regionfeed.Encode(struct{ Gone []uint64 }{[]uint64{9}})
	var out partOutput
	if err != nil || regionfeed.Decode(data, &out) != nil || len(out.Gone) != 1 || out.Gone[0] != 9 {
		t.Errorf("%+v, %v", out, err)
	}
}

func TestPartMessagesOfVersion1(t *testing.T) {
	t.Parallel()
	const sample = `{"acks":[{"kind":5,"id":7,"refused":true}],"written":2,"call":3,` +
		`"sync":{"keep":["#00"],"add":[{"filter":"a/#","qos":1,"stream":"a","since":5}],"leftAt":9,"onlyCopy":true}}`
	var in partInput
	err := json.Unmarshal([]byte(sample), &in)
	if again, _ := json.Marshal(in); err != nil || string(again) != sample {
		t.Errorf("read %s, %v", again, err)
	}
	type message struct { // gob matches fields by name
		ID, QoS byte
		Topic   string
	}
	data, err := regionfeed.Encode(struct {
		Messages []message
		Released []byte
		Answered uint64
	}{[]message{{7, 2, "a/b"}}, []byte{8}, 3})
	var out partOutput
	if err != nil || regionfeed.Decode(data, &out) != nil || out.Messages[0].ID != 7 || out.Messages[0].Topic != "a/b" || out.Released[0] != 8 || out.Answered != 3 {
		t.Errorf("%+v, %v", out, err)
	}
}
