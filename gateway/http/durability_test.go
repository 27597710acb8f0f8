package http

import (
	"strings"
	"testing"
)

// A batch refuses the durability header, because each part would wait for other locations separately. The parts must set it themselves.
func TestDurabilityOfBatch(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	got := w.bad(400, 10, "POST", base+"/batch", "--x\r\n\r\n--x--", "Content-Type", "multipart/form-data; boundary=x", "Selvedge-Durability", "2")
	if !strings.Contains(field(t, got, "errorMessage").Str(), "last write") {
		t.Errorf("%s", got)
	}
}
