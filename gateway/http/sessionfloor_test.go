package http_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api/session"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// TestSessionFloorAppliesToEveryFabric sends more fabrics than a session token has room for. The oldest collapses into the
// floor, a single timestamp that session reads of any fabric must then wait for.
func TestSessionFloorAppliesToEveryFabric(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.loseSyd()
		seen := clock.VectorOf(clock.Row{Origin: clock.OriginOf(1, 1), Time: clock.TimeOf(time.Now().Add(time.Hour).UnixMilli())})
		var tokens []string
		for i := range 8 {
			tokens = append(tokens, session.Token("demo", "other"+strconv.Itoa(i), seen))
		}
		w.good(200, "GET", base+"/collection/c/count", "", "Selvedge-Session", strings.Join(tokens[:7], ","))
		w.bad(504, 30004, "GET", base+"/collection/c/count", "", "Selvedge-Session", strings.Join(tokens, ","))
		w.good(200, "GET", base+"/collection/c/count", "", "Selvedge-Session", strings.Join(tokens, ","), "Selvedge-Consistency", "eventual")
	})
}
