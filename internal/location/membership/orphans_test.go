package membership

import (
	"fmt"
	"strings"
	"testing"
)

func TestOrphanReportIsBoundedAndExpires(t *testing.T) {
	t.Parallel()
	var r orphanReport
	for i := range 30 {
		r.add(streamOrphans{Stream: "orders", Messages: 2, Readers: []string{fmt.Sprint("subscription s", i)}}, 1000)
	}
	if got := r.Streams[0].describe("shop"); len(r.Streams) != 1 || !strings.Contains(got, "60 messages") || !strings.Contains(got, "s19 and others)") {
		t.Errorf("the report is %+v: %s", r, got)
	}
	if len(r.current(999+orphansWarningMs)) != 1 || len(r.current(1000+orphansWarningMs)) != 0 {
		t.Error("the warning does not last for a day")
	}
	if r.add(streamOrphans{Stream: "orders", Messages: 1}, 1000+orphansWarningMs); r.Streams[0].Messages != 1 {
		t.Errorf("an expired report is counted again: %+v", r)
	}
}
