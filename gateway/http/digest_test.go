package http_test

import (
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
)

// A digest (state checksum) reads the whole fabric, so it gets the timeout of a query instead of the default deadline. A
// deadline set by the caller still applies.
func TestDigestUsesQueryTimeout(t *testing.T) {
	t.Parallel() // in real time, because its deadline must pass while the digest is computed
	w := limitedWorld(t, api.Limits{BodyBytes: 8 << 20, Deadline: time.Nanosecond})
	base := "/_fabric/_system/_api"
	w.good(200, "POST", base+"/collection", `{"name":"c"}`, "Selvedge-Deadline", "1m")
	w.good(201, "POST", base+"/import?collection=c", strings.Repeat("{}\n", 5000), "Selvedge-Deadline", "1m")
	w.good(200, "GET", base+"/mesh/digest", "")
	w.bad(504, 30004, "GET", base+"/mesh/digest", "", "Selvedge-Deadline", "1ns")
}
