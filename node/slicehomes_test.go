package node_test

import (
	"encoding/json"
	"strings"
	"testing"
)

// TestIdleSliceReturnsToItsOrigin lets fra take over the slice of syd and finish it. A consumer at syd must bring it back before
// there is another message, or the next cut would stall syd.
func TestIdleSliceReturnsToItsOrigin(t *testing.T) {
	t.Parallel()
	d, fra, syd := strongShop(t, "fra,syd")
	const subscription = "streams/in/subscriptions/work"
	fra.wants(202, "", "POST", "streams/in", "")
	fra.wants(200, "", "PUT", subscription, `{"type":"shared","scope":"global"}`)
	same(t, at(t, d, "fra", "shop"), at(t, d, "syd", "shop"))
	pull := func(c caller) (got struct {
		Lease    string
		Messages []struct{ ID string } `json:"result"`
	}) {
		text, _ := c.wants(200, "", "POST", subscription+"/pull", "")
		if err := json.Unmarshal([]byte(text), &got); err != nil {
			t.Fatal(text, err)
		}
		return got
	}
	handleOne := func(c caller) {
		t.Helper()
		syd.wants(202, "", "POST", "streams/in/messages", `[{"value":1}]`)
		eventually(t, "the message is delivered", func() bool {
			got := pull(c)
			for _, m := range got.Messages {
				c.wants(200, "", "POST", subscription+"/ack", `{"lease":"`+got.Lease+`","ids":["`+m.ID+`"]}`)
			}
			return len(got.Messages) > 0
		})
	}
	handleOne(syd)
	handleOne(fra) // the first pull of fra also gives its own slice a term
	same(t, at(t, d, "fra", "shop"), at(t, d, "syd", "shop"))
	eventually(t, "the slice is back at syd", func() bool {
		if got := pull(syd); len(got.Messages) > 0 {
			t.Fatalf("an acknowledged message is delivered again: %+v", got)
		}
		return strings.Contains(syd.exchange("GET", "streams/in/backlog", ""), `"home":"syd"`)
	})
	cutOff(t, d)
	handleOne(syd)
	eventually(t, "syd reports that the home of fra's slice is unreachable", func() bool {
		return strings.Contains(syd.exchange("GET", "streams/in/backlog", ""), "fra is unreachable")
	})
}
