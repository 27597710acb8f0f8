package mqttstore

import (
	"encoding/json"
	"maps"
	"reflect"
	"testing"
)

const headSample = `{"owner":"ab","expiry":60,"left":1000,"run":7,"deadline":61000,"subscriptions":[{"filter":"$share/g/a/#","qos":2,"noLocal":true,` +
	`"retainAsPublished":true,"identifier":9,"stream":"a","since":5,"joined":["a\u0000a/1"]}]}`

// The stored keys and values of an MQTT session, here named N, must not change. The records are its metadata (mqtt/h), the QoS
// 2 packet ids that await PUBREL (mqtt/u), its entry in the expiry index (mqtt/e), and its entry for a stream in which it has
// only shared subscriptions (mqtt/m). The record mqtt/c counts the sessions of a credential.
func TestSessionKeepsItsFormat(t *testing.T) {
	t.Parallel()
	h := head{Owner: "ab", Expiry: 60, DisconnectedAt: 1000, StoreStarted: 7, Subscriptions: []Subscription{
		{Filter: "$share/g/a/#", QoS: 2, NoLocal: true, RetainAsPublished: true, Identifier: 9, Stream: "a", Since: 5, Joined: []string{"a\x00a/1"}}}}
	n, ids := &Session{store: &Store{}, name: "N"}, map[uint16]uint64{0x0102: 0x0303030303030303}
	w := writeBatch{records: []Record{n.UnreleasedRecord(ids)}}
	n.stageHead(&w, &h)
	got := map[string]string{}
	for _, r := range w.records {
		got[r.Key] = string(r.Data)
	}
	want := map[string]string{"mqtt/hN": headSample, "mqtt/uN": "\x01\x02\x03\x03\x03\x03\x03\x03\x03\x03", "mqtt/e\x00\x00\x00\x00\x00\x00\xee\x48N": "", "mqtt/ma\x00N": ""}
	if !maps.Equal(got, want) {
		t.Errorf("the records are %q", got)
	}
	var decoded head
	if err := json.Unmarshal([]byte(headSample), &decoded); err != nil || !reflect.DeepEqual(decoded, h) {
		t.Errorf("the head is decoded as %+v (%v)", decoded, err)
	}
	if decoded, err := decodeUnreleased([]byte(want["mqtt/uN"])); err != nil || !maps.Equal(decoded, ids) {
		t.Errorf("the unreleased ids are decoded as %v (%v)", decoded, err)
	}
	if r := countRecord("ab", 300); r.Key != "mqtt/cab" || string(r.Data) != "\xac\x02" {
		t.Errorf("the count is the record %q", r)
	}
}
