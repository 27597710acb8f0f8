package flow_test

import (
	"strings"
	"testing"
)

// The conversions make 18 MiB of text for one event, which is more than its functions may allocate.
func TestConversionsDoNotCountTowardsTheEventLimit(t *testing.T) {
	t.Parallel()
	call := "instanceOfString(convert(o, 'string'))"
	plan := compile(t, "CREATE STREAM a (o OBJECT); INSERT INTO b SELECT "+strings.Repeat(call+" AND ", 17)+call+" AS y FROM a;")
	rows, faults := runStep(plan.New(), 0, event(1, `{"o":{"a":"`+strings.Repeat("x", 1<<20)+`"}}`))
	if len(rows) != 1 || rows[0] != `b{"y":true}` {
		t.Errorf("got %v and %d faults", rows, len(faults))
	}
}
