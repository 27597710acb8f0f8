package http_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// newPromiseWorld creates a collection for each kind of constraint (promise).
func newPromiseWorld(t *testing.T, options ...option) *world {
	t.Helper()
	w := newWorld(t, options...)
	for _, one := range [][2]string{
		{`"users","invariants":{"unique":[["email"]]}`, `[{"_key":"ann","email":"a"},{"_key":"bob","email":"b"}]`},
		{`"shows","crdt":{"seats":{"type":"counter","min":0}}`, `[{"_key":"a","seats":2},{"_key":"b","seats":0}]`},
		{`"stays","invariants":{"check":["end > start"]}`, `[{"_key":"a","start":1,"end":2}]`},
		{`"orders","invariants":{"reference":{"user":"users"}}`, `[{"_key":"a","user":"ann"}]`},
		{`"lots","invariants":{"increasing":["bid"]}`, `[{"_key":"a","bid":1},{"_key":"b","bid":9}]`},
	} {
		name := field(t, w.good(200, "POST", base+"/collection", `{"name":`+one[0]+`}`), "name").Str()
		w.good(202, "POST", base+"/document/"+name, one[1])
	}
	w.good(200, "POST", base+"/collection", `{"name":"notes"}`)
	w.good(202, "POST", base+"/streams/seen", "")
	return w
}

// constrainedValues returns the constrained fields of all documents in newPromiseWorld.
func (w *world) constrainedValues() string {
	w.t.Helper()
	return w.rowsOf(`RETURN [users[*].email, shows[*].seats, stays[*].end, orders[*].user, lots[*].bid]`)
}

// brokenPromises lists statements that violate a constraint of newPromiseWorld, each with its error code.
var brokenPromises = [][2]string{
	{`db.insert('users', {email: 'a'})`, "unique-violated"},
	{`db.insert('users', {_key: 'k' + Math.random(), email: 'a'})`, "unique-violated"},
	{`db.update('shows', 'a', {seats: -1})`, "out-of-bounds"},
	{`db.update('stays', 'a', {end: 0})`, "invariant-broken"},
	{`db.insert('orders', {user: 'nobody'})`, "reference-missing"},
	{`db.remove('users', 'ann')`, "still-referenced"},
	{`db.query('FOR s IN shows SORT s._key UPDATE s WITH {seats: s.seats - 1} IN shows')`, "out-of-bounds"},
	{`db.query('FOR e IN ["c", "d", "c"] INSERT {email: e} INTO users')`, "unique-violated"},
	{`db.query('FOR l IN lots SORT l._key UPDATE l WITH {bid: 5} IN lots')`, "not-raised"},
}

func TestFunctionCatchesBrokenPromise(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newPromiseWorld(t, heldRunners)
		before := w.constrainedValues()
		var cases, want []string
		for i, b := range brokenPromises {
			cases, want = append(cases, "() => "+b[0]), append(want, fmt.Sprintf(`"%d %s"`, i, b[1]))
		}
		code := `export default (event, db) => {
  const n = event.value
  db.insert('notes', {})
  try { [` + strings.Join(cases, ",\n") + `][n]() } catch (e) {
    if (event.stream) db.publish('seen', n + ' ' + e.code)
    return n + ' ' + e.code
  }
}`
		w.good(202, "POST", base+"/streams/in", "")
		w.deploy("careful", code, `,"stream":"in","attempts":1`)
		for i, b := range brokenPromises {
			event := fmt.Sprintf(`{"value":%d}`, i)
			if got := w.call("POST", base+"/functions/careful/call", event); got.body != want[i] {
				t.Errorf("%s in a call: %s", b[0], got.body)
			}
			tried := field(t, w.good(200, "POST", base+"/functions/try", `{"event":`+event+`,"code":`+value.String(code).String()+`}`), "result")
			if got, _ := tried.Get("result"); got.String() != want[i] {
				t.Errorf("%s in a trial: %s", b[0], tried)
			}
			action := `function () {
  const own = require('@arangodb').db
  const db = {query: text => own._query(text), insert: (c, d) => own[c].insert(d), update: (c, k, d) => own[c].update(k, d), remove: (c, k) => own[c].remove(k)}
  try { ` + b[0] + ` } catch (e) { return e.code }
}`
			if got := w.call("POST", base+"/transaction", `{"action":`+value.String(action).String()+`}`); !strings.Contains(got.body, `"result":"`+b[1]+`"`) {
				t.Errorf("%s in a transaction: %s", b[0], got.body)
			}
			w.good(202, "POST", base+"/streams/in/messages", "["+event+"]")
		}
		if t.Failed() {
			return
		}
		w.startRunners()
		if got := w.awaitMessages("seen", len(want)); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("for messages the function caught %s, want %s", got, want)
		}
		w.expectCount("notes", fmt.Sprint(2*len(want)))
		if after := w.constrainedValues(); after != before {
			t.Errorf("refused writes changed %s to %s", before, after)
		}
	})
}

// An uncaught violation fails the call with the constraint's error, and a dry run reports it too.
func TestUncaughtBrokenPromise(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newPromiseWorld(t)
		const code = `export default (event, db) => {\n  db.update('shows', 'b', {seats: -1})\n}`
		w.good(200, "PUT", base+"/functions/careless", `{"code":"`+code+`"}`)
		w.bad(409, 30028, "POST", base+"/functions/careless/call", "")
		w.bad(409, 1210, "POST", base+"/transaction", `{"action":"() => require('@arangodb').db.users.insert({email: 'a'})"}`)
		tried := field(t, w.good(200, "POST", base+"/functions/try", `{"event":{},"code":"`+code+`"}`), "result")
		if got := field(t, tried, "error").Str(); !strings.Contains(got, "would go below 0") || !strings.Contains(got, "line 2") {
			t.Errorf("the trial gives %s", tried)
		}
	})
}

// Writes that are valid only at the end of their transaction do not throw, also when other writes of the same call do.
func TestFunctionConstraintsAreDeferredToCommit(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newPromiseWorld(t)
		const code = `export default (event, db) => {
  db.update('users', 'ann', {email: 'b'})
  db.update('users', 'bob', {email: 'a'})
  db.insert('orders', {_key: 'b', user: 'cy'})
  db.insert('users', {_key: 'cy', email: 'c'})
  db.update('stays', 'a', {start: 5})
  db.update('stays', 'a', {end: 6})
  const caught = []
  const attempt = write => { try { write() } catch (e) { caught.push(e.code) } }
  attempt(() => db.insert('users', {email: 'c'}))
  attempt(() => db.insert('orders', {_key: 'c', user: 'nobody'}))
  for (let i = 0; i < 4; i++) attempt(() => db.update('shows', 'a', {seats: db.get('shows', 'a').seats - 1}))
  return caught
}`
		const want = `["unique-violated","reference-missing","out-of-bounds","out-of-bounds"]`
		tried := field(t, w.good(200, "POST", base+"/functions/try", `{"event":{},"code":`+value.String(code).String()+`}`), "result")
		if got, _ := tried.Get("result"); got.String() != want {
			t.Errorf("the trial gives %s", tried)
		}
		w.deploy("swap", code)
		if got := w.callFunction("swap", ""); got != want {
			t.Errorf("the function caught %s, want %s", got, want)
		}
		if got := w.constrainedValues(); !strings.Contains(got, `[["b","a","c"],[0,0],[6],["ann","cy"],[1,9]]`) {
			t.Errorf("the collections hold %s", got)
		}
	})
}
