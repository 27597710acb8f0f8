package flow_test

import (
	"fmt"
	"strings"
	"testing"
)

// Each query doubles the list, so the last one would write 2^42 elements.
func TestDoubledValueIsAFault(t *testing.T) {
	t.Parallel()
	text := "CREATE STREAM s0 (v OBJECT);"
	for i := range 42 {
		text += fmt.Sprintf(" INSERT INTO s%d SELECT list:create(v, v) AS v FROM s%d;", i+1, i)
	}
	_, faults := runStep(compile(t, text).New(), 0, event(1, `{"v":{"a":"`+strings.Repeat("x", 1000)+`"}}`))
	if len(faults) != 1 || !strings.Contains(faults[0].Err.Error(), "larger than 256 MiB") {
		t.Errorf("faults: %.300v", faults)
	}
}
