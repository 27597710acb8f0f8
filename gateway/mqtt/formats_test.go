package mqtt

import (
	"encoding/json"
	"errors"
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/api/mqttstore"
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

func TestClaimOfVersion1(t *testing.T) {
	t.Parallel()
	if data, err := json.Marshal(partInput{Recheck: true, Claim: 3}); err != nil || string(data) != `{"recheck":true,"claim":3}` {
		t.Errorf("wrote %s, %v", data, err)
	}
	data, err := regionfeed.Encode(struct{ Claims, Unclaimed bool }{true, true})
	var request partRequest
	var m relayedMessage
	if err != nil || regionfeed.Decode(data, &request) != nil || regionfeed.Decode(data, &m) != nil || !request.Claims || !m.Unclaimed {
		t.Errorf("%+v, %+v, %v", request, m, err)
	}
}

func TestHandoverOfVersion1(t *testing.T) {
	t.Parallel()
	const stored = `{"region":"us","handover":{"replica":2,"progress":"AQAAAAAAAA==","done":"AQ==","received":"Ag=="},"crashed":true}`
	var part mqttstore.Part
	err := json.Unmarshal([]byte(stored), &part)
	if part.Handover = part.Handover.WithoutKeys(); err != nil {
		t.Fatal(err)
	}
	if again, _ := json.Marshal(part); string(again) != stored {
		t.Errorf("read %s", again)
	}
	type handover struct { // gob matches fields by name
		Replica                  uint32
		Progress, Done, Received []byte
	}
	type progress struct {
		Handover handover
		Relayed  []byte
	}
	sent := handover{2, part.Handover.Progress, []byte{1}, []byte{2}}
	data, err := regionfeed.Encode(struct {
		Handover      handover
		Held          []byte
		Crashed       bool
		Progress      progress
		Subscriptions []struct{ Filter string }
	}{sent, []byte{3}, true, progress{sent, []byte{4}}, []struct{ Filter string }{{"a/#"}}})
	var r partRequest
	var out partOutput
	if err := errors.Join(err, regionfeed.Decode(data, &r), regionfeed.Decode(data, &out)); err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(r, partRequest{Handover: part.Handover, Held: []byte{3}, Crashed: true}) ||
		!reflect.DeepEqual(out, partOutput{Progress: &partProgress{part.Handover, []byte{4}}, Subscriptions: []mqttstore.Subscription{{Filter: "a/#"}}}) {
		t.Errorf("read %+v and %+v", r, out)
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
