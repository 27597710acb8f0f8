package node_test

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// An open transaction would keep its region from moving.
func TestTimedOutActionLeavesNoTransactionInARegion(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Define("fra").Config.Limits.Transaction.Idle = time.Hour
		p.Start("fra")
		s := &spreadSession{regionFabric: regionFabric{t, p, "_system"}}
		sendAtFra(s.regionFabric, "POST", "/regions", `{"name":"eu","locations":["fra"]}`)
		s.expect(`fra POST /collection {"name":"people","placement":{"by":"_key"}}`, 200, "")
		s.deploy("action", evalFunction, `,"action":true`)
		s.eval("fra action", `db.insert("people", {_key: "eu:ana"})`, 200, "")
		const endless = `db.transaction(() => { db.remove("people", "eu:ana"); for (;;) {} })`
		if r := s.send("fra", "POST", "/functions/action/call", bodyWithText("code", endless, ""), "Selvedge-Deadline", "300ms"); r.status < 400 {
			t.Fatalf("the endless action has returned %d %s", r.status, r.body)
		}
		p.Await("the rollback", func() bool { return s.planet.Node("fra").Service().Figures().Transactions == 0 })
		s.expect("fra GET /document/people/eu:ana", 200, "")
	})
}
