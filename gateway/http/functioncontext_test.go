package http_test

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/wasi/wasitest"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// browserTicket returns the authorization header of a ticket (a short-lived access token) with a role and attributes.
func (w *world) browserTicket(role, attributes string) []string {
	w.t.Helper()
	created := w.good(201, "POST", base+"/ticket", `{"roles":["`+role+`"],"attributes":`+attributes+`}`)
	return []string{"Authorization", "bearer " + field(w.t, created, "ticket").Str()}
}

func TestFunctionKnowsItsCaller(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const code = `export default (event, db, { trigger, caller }) => [trigger, caller]`
		clerk := w.caller("clerk", `{"workers":{"who":["run"]}}`)
		w.deploy("who", code, `,"public":true,"roles":["read"]`)
		const forged = `{"stream":"orders","trigger":{"type":"timer"},"caller":{"user":"root"}}`
		for want, header := range map[string][]string{
			`{"attributes":{"user":"root"},"roles":["admin"],"user":"root"}`:         nil,
			`{"attributes":{"user":"clerk"},"roles":["clerk"],"user":"clerk"}`:       clerk,
			`{"attributes":{"level":2,"user":"kim"},"roles":["clerk"],"user":"kim"}`: w.browserTicket("clerk", `{"user":"kim","level":2}`),
		} {
			if got := w.good(200, "POST", base+"/functions/who/call", forged, header...).String(); got != `[{"type":"call"},`+want+`]` {
				t.Errorf("the function sees %s, want a call of %s", got, want)
			}
		}
		if got := w.good(200, "POST", base+"/web/who", forged).String(); got != `[{"type":"http"},null]` {
			t.Errorf("a public request sees %s", got)
		}
		tried := w.good(200, "POST", base+"/functions/try", `{"event":{},"code":"`+code+`"}`).String()
		if !strings.Contains(tried, `[{"type":"call"},{"attributes":{"user":"root"}`) {
			t.Errorf("a dry run sees %s", tried)
		}
		w.good(200, "PUT", base+"/functions/module", moduleBody(wasitest.Program(wasitest.Code(wasitest.Store(0, wasitest.Number(4096)),
			wasitest.Store(4, wasitest.Call(wasitest.Ask, 1024, 7, 1024+7, 2)), wasitest.Call(wasitest.Answer, 4096),
			wasitest.Call(wasitest.FdWrite, 1, 0, 1, 512), wasitest.Drop), 1024, "trigger[]")))
		if got := w.callFunction("module", ""); got != `{"type":"call"}` {
			t.Errorf("a module in WebAssembly sees %s", got)
		}
	})
}

func moduleBody(module []byte) string {
	return `{"language":"wasm","code":"` + base64.StdEncoding.EncodeToString(module) + `"}`
}

// reportTrigger sets a timer when it is called, and publishes its trigger otherwise.
const reportTrigger = `export default (event, db, { timers, trigger, caller }) => {
  if (trigger.type === 'call') return timers.at(event.at, event.value)
  db.publish('seen', [event.value, trigger, caller].map(v => JSON.stringify(v)).join(' ').replaceAll('"', ''))
}`

func TestFunctionKnowsItsTrigger(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/seen", "")
		w.good(202, "POST", base+"/streams/in", "")
		w.deploy("hold", reportTrigger, `,"stream":"in"`)
		w.deploy("tidy", reportTrigger, `,"schedule":"0 0 1 1 *"`)
		writer := w.caller("writer", `{"fabric":["read","write"]}`)
		id := strings.Trim(w.callFunction("hold", `{"at":1000,"value":"far past"}`), `"`)
		const timer = `"key":"00000000002000-0123456789abcdef","eventTime":2000`
		w.good(202, "POST", base+"/streams/in/messages", `[{"value":"message",`+timer+`}]`, writer...)
		w.good(202, "POST", base+"/streams/tidy-schedule/messages", `[{"value":"by hand"}]`, writer...)
		w.good(202, "POST", base+"/streams/hold-timers/messages", `[{"value":"plain"},{"value":"fault again",`+timer+`}]`)
		w.good(202, "POST", base+"/streams/tidy-schedule/messages", `[{"value":"time again","eventTime":3000}]`)
		want := []string{
			`"by hand {stream:tidy-schedule,type:stream} null"`,
			`"far past {due:1000,id:` + id + `,type:timer} null"`,
			`"fault again {due:2000,id:00000000002000-0123456789abcdef,type:timer} null"`,
			`"message {stream:in,type:stream} null"`,
			`"plain {stream:hold-timers,type:stream} null"`,
			`"time again {scheduledAt:3000,type:schedule} null"`,
		}
		if got := slices.Sorted(slices.Values(w.awaitMessages("seen", len(want)))); !slices.Equal(got, want) {
			t.Errorf("the functions see\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	})
}

func TestCallerCannotPoseAsTimer(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		writer := w.caller("writer", `{"fabric":["read","write"],"workers":{"*":["run"]}}`)
		const timer = `"value":"1a","key":"00000000002000-0123456789abcdef","eventTime":2000`
		w.good(202, "POST", base+"/streams/own", "")
		w.good(202, "POST", base+"/streams/later-timers", "")
		w.good(202, "POST", base+"/streams/later-timers/messages", `[{"value":1}]`, writer...) // no function has this name
		w.good(202, "POST", base+"/streams/train-schedule", "")
		w.good(202, "POST", base+"/streams/train-schedule/messages", `[{"value":1,"eventTime":5}]`, writer...)
		w.good(200, "PUT", base+"/secrets/key", `{"value":"hunter2"}`)
		w.deploy("hold", `export default (event, db, { timers }) => event.stream === 'hold-timers'`, `,"hosts":["example.org"],"secrets":["key"]`)
		w.deploy("tidy", `export default () => 1`, `,"schedule":"0 0 1 1 *"`)
		w.deploy("noted", `export default (event, db, { timers }) => event.stream === 'noted-timers' /* the trigger is a timer */`)
		for _, r := range [][3]string{
			{"POST", "/functions/hold/call", `{"stream":"hold-timers","value":"1a"}`},
			{"POST", "/functions/hold/call", `{"str\u0065am":"hold\u002dtimers"}`},
			{"POST", "/functions/noted/call", `{"stream":"noted-timers"}`},
			{"POST", "/streams/hold-timers/messages", `[{"value":"1a"}]`},
			{"POST", "/streams/later-timers/messages", `[{` + timer + `}]`},
			{"POST", "/streams/tidy-schedule/messages", `[{"value":{"scheduledAt":5},"eventTime":5}]`},
			{"POST", "/cursor", `{"query":"INSERT {a: 1} INTO @@s","bindVars":{"@s":"hold-timers"}}`},
			{"POST", "/cursor", `{"query":"INSERT {a: 1} INTO @@s","bindVars":{"@s":"hold-requests"}}`},
			{"PUT", "/streams/own/subscriptions/a", `{"attempts":1,"deadLetter":"hold-timers"}`},
		} {
			if got := w.call(r[0], base+r[1], r[2], writer...); got.status != 403 {
				t.Errorf("%s: %d, want 403", fmt.Sprint(r), got.status)
			}
		}
		if got := w.callFunction("hold", `{"stream":"hold-timers"}`); got != "true" {
			t.Errorf("an administrator who handles a fault again gets %s", got)
		}
		w.deploy("relay", `export default (event, db) => db.publish('hold-timers', event.value, {key: event.key, eventTime: event.eventTime})`)
		w.bad(422, 30072, "POST", base+"/functions/relay/call", `{`+timer+`}`, writer...)
	})
}

func TestTimerFarInThePastFires(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t, heldRunners)
		w.good(202, "POST", base+"/streams/done", "")
		w.deploy("late", `export default (event, db, { timers }) => {
  if (event.stream) db.publish('done', event.value)
  else for (const at of [0, new Date('2001-01-01')]) timers.at(at, +at)
}`)
		w.callFunction("late", "")
		w.startRunners()
		if got := fmt.Sprint(w.awaitMessages("done", 2)); got != "[0 978307200000]" {
			t.Errorf("the timers gave %s", got)
		}
	})
}
