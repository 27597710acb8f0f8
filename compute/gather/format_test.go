package gather

import (
	"encoding/base64"
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/scope/call"
)

type exchange struct {
	Request Request
	Reply   Reply
}

// sample is a call of gather.1. Gob would drop a renamed field without an error.
const sample = "LX8DAQEIZXhjaGFuZ2UB/4AAAQIBB1JlcXVlc3QB/4IAAQVSZXBseQH/lgAAAF7/gQMBAQdyZXF1ZXN0Af+CAAEHAQZTb3VyY2UB/4QAAQJPcAEGAAEIUG9zaXRpb24B/4YAAQRTa2lwAf+SAAEFQnl0ZXMBBAABBUNsb2NrAQYAAQRUYWlsAf+UAAAAPf+DAwEBBlNvdXJjZQH/hAABAwEGU3RyZWFtAQwAAQxTdWJzY3JpcHRpb24BDAABCEdhdGhlcmVyAQwAAAAv/4UDAQEKQ2hlY2twb2ludAH/hgABAgEERG9uZQH/igABB1BlbmRpbmcB/5AAAAAV/4kCAQEGVmVjdG9yAf+KAAH/iAAAJf+HAwEBA1JvdwH/iAABAgEGT3JpZ2luAQYAAQRUaW1lAQYAAAAh/48CAQESW11jb2RlYy5NZXNzYWdlUnVuAf+QAAH/jAAAQf+LAwEBCk1lc3NhZ2VSdW4B/4wAAQQBBVN0YW1wAf+OAAEFRmlyc3QBBgABBExhc3QBBgABBkZhaWxlZAEGAAAAJ/+NAwEBBVN0YW1wAf+OAAECAQRUaW1lAQYAAQZPcmlnaW4BBgAAABz/kQIBAQ5bXWNsb2NrLk9yaWdpbgH/kgABBgAAJv+TAwEBBHRhaWwB/5QAAQIBBk1lbWJlcgEGAAEETmV4dAEGAAAAS/+VAwEBBXJlcGx5Af+WAAEFAQpTdWJzY3JpYmVkAQIAAQVTdGFydAH/hgABBFVwdG8BBAABBUxhbmVzAf+iAAEEVGFpbAH/lAAAABz/oQIBAQ1bXWdhdGhlci5wYWdlAf+iAAH/mAAAVv+XAwEBBHBhZ2UB/5gAAQYBBk9yaWdpbgEGAAEITG9jYXRpb24BDAABCE1lc3NhZ2VzAf+eAAEDRW5kAf+gAAEETW9yZQECAAEHT21pdHRlZAECAAAAH/+dAgEBEFtdZ2F0aGVyLm1lc3NhZ2UB/54AAf+aAAA+/5kDAQEHbWVzc2FnZQH/mgABBAEHTWVzc2FnZQH/nAABBFRpbWUBBgABBUluZGV4AQYAAQRMYXN0AQYAAABX/5sDAQEHTWVzc2FnZQH/nAABBgEDS2V5AQoAAQlFdmVudFRpbWUBBAABA0R1ZQEEAAEKUHJvcGVydGllcwEKAAEHUGF5bG9hZAEKAAEESlNPTgECAAAAMf+fAwEBCHBvc2l0aW9uAf+gAAEDAQRUaW1lAQYAAQROZXh0AQYAAQRMYXN0AQYAAAD/jf+AAQEBAmluAQFwAQVzMW9mMgABAgEBAQEBAQIAAQEBAQIBAQABAwEEAAABAQgBEgECAQEBAQoAAAEBAQEBAQEBAQIAAQEBAQIBAQABAwEEAAABFgEBAQEBA2ZyYQEBAQEBawEKAQwBAnt9AQE3AQEAAQIBAwEEAAEBAgEEAQQAAQEBAQABAQEBDAAAAA=="

func TestSampleOfVersion1(t *testing.T) {
	t.Parallel()
	at := fabric.Checkpoint{Done: clock.Vector{{Origin: 1, Time: 2}}, Pending: []fabric.MessageRun{{Stamp: clock.Stamp{Time: 2, Origin: 1}, First: 3, Last: 4}}}
	m := message{codec.Message{Key: []byte("k"), EventTime: 5, Due: 6, Properties: []byte("{}"), Payload: []byte("7"), JSON: true}, 2, 3, 4}
	want := exchange{Request{Source{"in", "p", "s1of2", 0}, opAcknowledge, &at, []clock.Origin{8}, 9, AdvanceClock, streamEnd{1, 10}},
		Reply{true, at, 11, []page{{1, "fra", []message{m}, position{2, 4, 4}, true, true}}, streamEnd{1, 12}}}
	var got exchange
	data, err := base64.StdEncoding.DecodeString(sample)
	if err == nil {
		got, err = call.Gob[exchange]().Decode(data)
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v: %v", got, want, err)
	}
}
