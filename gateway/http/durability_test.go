package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// A batch refuses the durability header, because each part would wait for other locations separately. The parts must set it themselves.
func TestDurabilityOfBatch(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		got := w.bad(400, 10, "POST", base+"/batch", "--x\r\n\r\n--x--", "Content-Type", "multipart/form-data; boundary=x", "Selvedge-Durability", "2")
		if !strings.Contains(field(t, got, "errorMessage").Str(), "last write") {
			t.Errorf("%s", got)
		}
	})
}
