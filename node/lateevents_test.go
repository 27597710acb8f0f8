package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestConsumersAreToldOfOldEvents(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, `"edition":2,"collections":{"plain":{"events":true}},"streams":{"plain:events":{"subscriptions":{"audit":{"scope":"global"}}}},
			"functions":{"f":{"stream":"plain:events","code":"export default () => VERSION"}},"pipelines":{"p":{"program":
			"CREATE SOURCE plain WITH (type='database') (cents LONG); CREATE SINK STREAM out (cents LONG); INSERT INTO out SELECT cents FROM plain;"}}`, "fra", "syd")
		s.isolate("syd")
		s.Query("syd", "shop", "INSERT {_key: 'old', price: 1} INTO plain")
		s.migrate("plain", byRow, "{cents: d.price * 100}")
		if result, err := s.apply(); !strings.Contains(fmt.Sprint(result), "plain:events (function f, pipeline p, subscription audit) may get documents in their old form") {
			t.Errorf("no warning: %+v, %v", result, err)
		}
		warns := func(request string) bool {
			return strings.Contains(fmt.Sprint(s.Call("fra", "shop", request), s.Call("syd", "shop", request)), "in the form before a migration")
		}
		s.Query("fra", "shop", "INSERT {_key: 'new', cents: 1} INTO plain")
		if s.Pass(5 * time.Second); warns("GET /functions/f/logs") || warns("GET /pipelines/p") {
			t.Error("an event of the new version counts as old")
		}
		s.Network.HealAll()
		s.Await("the warnings", func() bool { return warns("GET /functions/f/logs") && warns("GET /pipelines/p") })
		s.await("fra", "RETURN DOCUMENT('plain/old').cents", "[100]")
		events, _ := s.Call("fra", "shop", "GET /streams/plain:events/messages?after=earliest").Get("result")
		var got []string
		for _, event := range events.Items() {
			properties, _ := event.Get("properties")
			got = append(got, properties.String())
		}
		if want := fmt.Sprintf(`[{"selvedge-migrated":"%d"} null null]`, s.Fabric("fra", "shop").MigratedAt()); fmt.Sprint(got) != want {
			t.Errorf("the events have the properties %s, want %s", got, want)
		}
	})
}

// The slow link makes the catch-up outlast its hold, so that the waiting write commits before the switch.
func TestSwitchWaitsForTheWritesThatOutlastItsHold(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, copyingShop, "fra", "syd")
		s.Delay("fra", "syd", 1500*time.Millisecond)
		s.migrate("plain", "", "{cents: d.price ? d.price * 100 : FAIL('no price')}")
		failure := make(chan error)
		go func() { _, err := s.apply(); failure <- err }()
		s.Await("the hold", func() bool {
			c, _ := s.Fabric("fra", "shop").Collection("plain")
			return c.Transition != nil && c.Transition.HoldUntil > 0
		})
		s.Call("fra", "shop", `POST /document/plain {"_key":"a"}`)
		s.WantError(<-failure, "plain/a, which was inserted during the deploy")
		s.Call("fra", "shop", "DELETE /document/plain/a")
		go func() { _, err := s.apply(); failure <- err }()
		s.Await("a longer hold", func() bool {
			c, _ := s.Fabric("fra", "shop").Collection("plain")
			return c.Transition != nil && c.Transition.HoldUntil-c.Transition.Round > 6000
		})
		s.Must(<-failure)
	})
}

// Over the slow link syd waits seconds to close its gap, and finds no rows. That must not delay the row that its action then writes.
func TestLateRowFollowsALongIdlePass(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, `"collections":{"plain":{}},"functions":{"pay":{"action":true,
			"code":"export default async (e, db) => { await new Promise(r => setTimeout(r, 15000)); db.insert('plain', {v: VERSION}) }"}}`, "fra", "syd")
		s.isolate("syd")
		s.migrate("plain", byRow, "{v: d.v + 1}")
		s.deploy("syd")
		failure := make(chan error)
		go func() { _, err := s.Try("syd", "shop", "POST /functions/pay/call {}"); failure <- err }()
		s.Network.HealAll()
		s.Delay("fra", "syd", 250*time.Millisecond)
		s.Await("the migration at syd", func() bool { c, _ := s.Fabric("syd", "shop").Collection("plain"); return c.Versions.Migrated })
		s.Delay("fra", "syd", 1500*time.Millisecond)
		s.Must(<-failure)
		if got := s.Query("syd", "shop", "FOR d IN plain RETURN d.v"); got != "[1]" {
			t.Errorf("got %s", got)
		}
	})
}

// The deploy leaves the code of the action as it is, but the action has read the row before its migration.
func TestUnchangedActionCannotRestoreTheOldForm(t *testing.T) {
	t.Parallel()
	for edition, want := range map[int]string{1: "[[2,200]]", 2: "[[1,100]]"} {
		t.Run(fmt.Sprint(edition), func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				s := newLateShop(t, fmt.Sprintf(`"edition":%d,"collections":{"plain":{}},"functions":{"pay":{"action":true,"code":"export default async (e, db) => {`+
					` const d = db.get('plain', 'a'); await new Promise(r => setTimeout(r, 8000)); db.replace('plain', 'a', {...d, price: 2}) }"}}`, edition), "fra")
				s.Query("fra", "shop", "INSERT {_key: 'a', price: 1} INTO plain")
				failure := make(chan error, 1)
				go func() { _, err := s.Try("fra", "shop", "POST /functions/pay/call {}"); failure <- err }()
				s.Pass(time.Second)
				s.migrate("plain", byRow, "{cents: d.price * 100}")
				s.deploy()
				if edition == 1 {
					s.Must(<-failure)
				} else {
					s.WantError(<-failure, "a deploy that has migrated plain", "call it again")
				}
				if got := s.Query("fra", "shop", "FOR d IN plain RETURN [d.price, d.cents]"); got != want {
					t.Errorf("got %s, want %s", got, want)
				}
				s.Call("fra", "shop", "POST /functions/pay/call {}")
			})
		})
	}
}
