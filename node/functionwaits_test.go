package node_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// TestWaitingMessageHoldsUpOnlyItsKey partitions away the location that owns a document which a function writes for some
// messages. Messages with other keys must still be handled.
func TestWaitingMessageHoldsUpOnlyItsKey(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newStorm(t, "fra", "syd")
		atFra, atSyd := caller{t, s.dev.Node("fra")}, caller{t, s.dev.Node("syd")}
		atSyd.expect(200, "", "POST", "/_api/collection", `{"name":"lamps","strong":true}`)
		atSyd.expect(202, "", "POST", "/_api/document/lamps", `{"_key":"far"}`)
		atFra.expect(200, "", "POST", "/_api/collection", `{"name":"log"}`)
		atFra.expect(202, "", "POST", "/_api/document/log", `{"_key":"all","seen":""}`)
		atFra.expect(202, "", "POST", "/_api/streams/in", "")
		code, err := json.Marshal(`export default (event, db) => {
  if (event.value.endsWith('!')) db.update('lamps', 'far', {by: event.value})
  db.update('log', 'all', {seen: db.get('log', 'all').seen + event.value + ' '})
}`)
		if err != nil {
			t.Fatal(err)
		}
		atFra.expect(200, "", "PUT", "/_api/functions/switch", `{"stream":"in","attempts":1,"code":`+string(code)+`}`)
		publish := func(values ...string) {
			t.Helper()
			for i, v := range values {
				values[i] = fmt.Sprintf(`{"key":%q,"value":%q}`, v[:1], v)
			}
			atFra.expect(202, "", "POST", "/_api/streams/in/messages", "["+strings.Join(values, ",")+"]")
		}
		awaitHandled := func(want string) {
			t.Helper()
			testplanet.Await(t, "the function has handled "+want, func() bool {
				doc, found, err := s.at("fra").Get(t.Context(), "log", "all")
				return err == nil && found && strings.Contains(string(doc.Text), `"`+want+` "`)
			})
		}
		publish("b0")
		awaitHandled("b0")
		testplanet.Await(t, "the constraint is active at fra", func() bool {
			in, ok := s.at("fra").Collection("lamps")
			return ok && in.States()[0].Active
		})
		same(t, s.fabrics...)

		s.cut("fra", "syd", false)
		publish("a1!", "b1", "a2", "c1!", "b2")
		awaitHandled("b0 b1 b2")
		publish("a3", "b3")
		awaitHandled("b0 b1 b2 b3")
		s.links.HealAll()
		testplanet.Await(t, "all messages are handled", func() bool {
			doc, _, err := s.at("fra").Get(t.Context(), "log", "all")
			text := string(doc.Text)
			return err == nil && strings.Contains(text, "c1!") && strings.Contains(strings.Replace(text, "c1! ", "", 1), `"b0 b1 b2 b3 a1! a2 a3 "`)
		})
	})
}
