package http_test

import (
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// asAction is the deployment option for an action: a function that is not one transaction, and can wait for other services.
const asAction = `,"action":true`

// expectParts reports each part that a text lacks.
func expectParts(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%s is missing in %s", part, text)
		}
	}
}

func TestActionTransactions(t *testing.T) {
	t.Parallel() // in real time, because a time limit must end an endless script
	w := newWorld(t)
	w.good(200, "POST", base+"/collection", `{"name":"shows","crdt":{"left":{"type":"counter","min":0}}}`)
	const code = `export default async (event, db) => {
  const failure = callback => { try { db.transaction(callback) } catch (error) { return error.code ?? error.message.slice(0, 26) } }
  const [show] = db.query('INSERT {_key: "gala", left: 0} INTO shows RETURN NEW')
  await new Promise(resolve => setTimeout(resolve, 1))
  return [show._rev === db.get('shows', 'gala')._rev,
    failure(() => { db.query('INSERT {} INTO shows'); db.insert('shows', {}); throw new Error('mine') }),
    failure(() => { db.insert('shows', {}); db.update('shows', 'gala', {left: -1}) }),
    failure(async () => db.insert('shows', {})),
    failure(() => { db.insert('shows', {}); fetch('http://localhost') }),
    db.query('FOR s IN shows RETURN s.left')]
}`
	const want = `[true,"mine","out-of-bounds","db.transaction takes a syn","fetch cannot be used insid",[0]]`
	expectParts(t, w.good(200, "POST", base+"/functions/try", `{"event":{},"code":`+value.String(code).String()+asAction+`}`).String(), want, `"writes":[]`)
	w.expectCount("shows", "0")
	w.deploy("act", code, asAction)
	expectParts(t, w.callFunction("act", ""), want)

	w.deploy("half", `export default (event, db) => { db.insert('shows', {}); throw new Error('late') }`, asAction)
	expectParts(t, w.bad(422, 30072, "POST", base+"/functions/half/call", "").String(), "late (line 1", "not undone")
	w.deploy("reader", `export default (event, db) => db.insert('shows', {})`, asAction, `,"roles":["read"]`)
	w.bad(422, 30072, "POST", base+"/functions/reader/call", "")
	w.deploy("stuck", `export default (event, db) => db.transaction(() => { db.insert('shows', {}); for (;;); })`, asAction)
	w.bad(504, 30004, "POST", base+"/functions/stuck/call", "", "Selvedge-Deadline", "50ms")
	w.expectCount("shows", "2")
}

func TestActionIsNotRepeatedOnConflict(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"runs"}`)
		w.good(202, "POST", base+"/document/runs", `{"_key":"sum","n":0}`)
		w.deploy("add", `export default (event, db) => {
  db.insert('runs', {})
  for (let i = 0; i < 5; i++) db.transaction(() => db.update('runs', 'sum', {n: db.get('runs', 'sum').n + 1}))
}`, asAction)
		var calls sync.WaitGroup
		for range 6 {
			calls.Go(func() { expectParts(t, w.call("POST", base+"/functions/add/call", "").body, "null") })
		}
		calls.Wait()
		w.expectCount("runs", "7")
		expectParts(t, w.good(200, "GET", base+"/document/runs/sum", "").String(), `"n":30`)
	})
}

// failsTwice is an action that succeeds on its third run with the same invocation id.
const failsTwice = `export default (event, db, { id }) => {
  const n = (db.get('runs', id)?.n ?? 0) + 1
  db.upsert('runs', {_key: id, n})
  if (n < 3) throw new Error('not yet')
  return n
}`

func TestActionIDIsStablePerIdempotencyKey(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"runs"}`)
		w.deploy("act", failsTwice, asAction)
		for range 2 {
			w.bad(422, 30072, "POST", base+"/functions/act/call", "", "Idempotency-Key", "k")
			w.bad(422, 30072, "POST", base+"/functions/act/call", "")
		}
		for range 2 {
			expectParts(t, w.good(200, "POST", base+"/functions/act/call", "", "Idempotency-Key", "k").String(), "3")
		}
		w.expectCount("runs", "3")
	})
}

func TestActionKeepsItsIDForAMessage(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"runs"}`)
		w.good(202, "POST", base+"/streams/jobs", "")
		w.deploy("act", failsTwice, asAction, `,"stream":"jobs","attempts":1`)
		w.good(202, "POST", base+"/streams/jobs/messages", `[{"value":1}]`)
		w.awaitMessages("act-faults", 1)
		for _, want := range []string{`"failed":1,"retried":0`, `"failed":0,"retried":1`, `"failed":0,"retried":0`} {
			expectParts(t, w.good(200, "POST", base+"/functions/act/faults/retry", "").String(), want)
		}
		w.expectCount("runs", "1")
	})
}

func TestActionHandlesMessagesAndTimers(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t, heldRunners)
		w.good(202, "POST", base+"/streams/jobs", "")
		w.good(202, "POST", base+"/streams/done", "")
		w.deploy("act", `export default (event, db, { trigger, timers }) => trigger.type === 'timer' ? db.publish('done', event.value) : timers.after(0, event.value)`,
			asAction, `,"stream":"jobs"`)
		w.good(202, "POST", base+"/streams/jobs/messages", `[{"value":"one"},{"value":"two"},{"value":"three"}]`)
		w.startRunners()
		expectParts(t, strings.Join(w.awaitMessages("done", 3), ""), `"one"`, `"two"`, `"three"`)
	})
}

func TestFunctionError(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "PUT", base+"/secrets/key", `{"value":"hunter2"}`)
		const code = `class Closed extends FunctionError {}
export default async (event, db, { secrets }) => { throw new Closed('No ' + secrets.get('key'), {status: event.status, code: 'overloaded', data: [secrets.get('key')]}) }`
		for _, options := range []string{"", asAction} {
			w.deploy("shop", code, `,"public":true,"secrets":["key"]`, options)
			const want = `"errorMessage":"No ***","errorNum":30074,"functionError":{"code":"overloaded","data":["***"]}}`
			expectParts(t, w.bad(503, 30074, "POST", base+"/functions/shop/call", `{"status":503}`).String(), want)
			expectParts(t, w.bad(400, 30074, "POST", base+"/web/shop", "", "Authorization", "").String(), want)
			expectParts(t, w.bad(422, 30072, "POST", base+"/functions/shop/call", `{"status":200}`).String(), "400 to 599")
		}
	})
}

func TestActionsOfEndUsers(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"shows"}`)
		w.caller("guest", `{"collections":{"shows":["read"]},"workers":{"act":["run"]}}`)
		w.deploy("enter", `export default (event, db, { tickets }) => tickets.issue({subject: 'ada', roles: ['guest']}).ticket`, asAction, `,"tickets":["guest"]`)
		w.deploy("act", `export default (event, db, { caller }) => { try { db.insert('shows', {}) } catch (error) { return [caller.user, error.code] } }`, asAction, `,"runAs":"caller"`)
		ticket := w.good(200, "POST", base+"/functions/enter/call", "").Str()
		expectParts(t, w.good(200, "POST", base+"/functions/act/call", "", "Authorization", "bearer "+ticket, "Idempotency-Key", "k").String(), `["ada","forbidden"]`)
	})
}
