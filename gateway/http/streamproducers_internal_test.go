package http

import (
	"testing"
)

func TestProducerFrameMembers(t *testing.T) {
	t.Parallel()
	for _, members := range []string{`"key":42,"eventTime":5,"due":7.5`, `"key":"42","eventTime":"1970-01-01T00:00:00.005Z","due":"7"`,
		`"key":42,"eventTime":"1970-01-01 00:00:00.005","due":"Thu Jan 01 1970 01:00:00.007 GMT+0100 (CET)"`} {
		got := parseProducerFrame([]byte(`{"payload":"YQ==",` + members + `}`))
		if m := got.message; got.err != nil || m.Key != "42" || m.EventTime != 5 || m.Due != 7 {
			t.Errorf("%s: key %q, eventTime %d, due %d, %v", members, m.Key, m.EventTime, m.Due, got.err)
		}
	}
	if parseProducerFrame([]byte(`{"payload":"YQ==","due":"soon"}`)).err == nil {
		t.Error("an unreadable due is accepted")
	}
}
