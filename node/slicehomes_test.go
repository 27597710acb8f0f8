package node_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// A global subscription has a slice (partition) for each publishing location, which one location, its home, owns at a time.
// Here fra takes over syd's slice and drains it. A consumer at syd must take it back even before the next message, or a network
// partition would stall syd.
func TestIdleSliceReturnsToItsOrigin(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, fra, syd := startStrongShop(t, "fra,syd")
		const subscription = "streams/in/subscriptions/work"
		fra.expect(202, "", "POST", "streams/in", "")
		fra.expect(200, "", "PUT", subscription, `{"type":"shared","scope":"global"}`)
		same(t, p.Fabric("fra", "shop"), p.Fabric("syd", "shop"))
		pull := func(c caller) (got struct {
			Lease    string
			Messages []struct{ ID string } `json:"result"`
		}) {
			text, _ := c.expect(200, "", "POST", subscription+"/pull", "")
			if err := json.Unmarshal([]byte(text), &got); err != nil {
				t.Fatal(text, err)
			}
			return got
		}
		handleOne := func(c caller) {
			t.Helper()
			syd.expect(202, "", "POST", "streams/in/messages", `[{"value":1}]`)
			p.Await("the message is delivered", func() bool {
				got := pull(c)
				for _, m := range got.Messages {
					c.expect(200, "", "POST", subscription+"/ack", `{"lease":"`+got.Lease+`","ids":["`+m.ID+`"]}`)
				}
				return len(got.Messages) > 0
			})
		}
		handleOne(syd)
		handleOne(fra) // with its first pull, fra also claims its own slice
		same(t, p.Fabric("fra", "shop"), p.Fabric("syd", "shop"))
		p.Await("the slice is back at syd", func() bool {
			if got := pull(syd); len(got.Messages) > 0 {
				t.Fatalf("an acknowledged message is delivered again: %+v", got)
			}
			return strings.Contains(syd.exchange("GET", "streams/in/backlog", ""), `"home":"syd"`)
		})
		syncAndPartition(t, p)
		handleOne(syd)
		p.Await("syd reports that the home of fra's slice is unreachable", func() bool {
			return strings.Contains(syd.exchange("GET", "streams/in/backlog", ""), "fra is unreachable")
		})
	})
}
