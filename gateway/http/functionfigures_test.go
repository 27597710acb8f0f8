package http_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// figuresOfOnlyFunction lets the background tasks run, and returns the figures of the fabric's one function.
func (w *world) figuresOfOnlyFunction() string {
	time.Sleep(2 * time.Second)
	return w.good(200, "GET", base+"/functions?figures=true", "").String()
}

func TestRefusalsAreNotLoggedAsErrors(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		for _, options := range []string{"", asAction} {
			w := newWorld(t)
			w.good(200, "PUT", base+"/secrets/key", `{"value":"hunter2"}`)
			w.good(202, "POST", base+"/streams/bids", "")
			w.deploy("bid", `export default (event, db, { secrets }) => { throw new FunctionError('too low ' + secrets.get('key'), {status: event.status ?? 409}) }`,
				`,"secrets":["key"],"stream":"bids","attempts":1`, options)
			lastLine := func() string { return w.good(200, "GET", base+"/functions/bid/logs?limit=1", "").String() }

			w.bad(409, 30074, "POST", base+"/functions/bid/call", `{}`)
			expectParts(t, lastLine(), `"level":"info"`, `"text":"refused with 409: too low ***"`)
			w.bad(503, 30074, "POST", base+"/functions/bid/call", `{"status":503}`)
			expectParts(t, lastLine(), `"level":"error"`)
			w.good(202, "POST", base+"/streams/bids/messages", `[{"value":1}]`)
			w.awaitMessages("bid-faults", 1)
			expectParts(t, lastLine(), `"level":"error"`)
			expectParts(t, w.figuresOfOnlyFunction(), `"failed":3`, `"refused":1`)
		}
	})
}

func TestFiguresCountWhatIsNotDue(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		for _, kind := range []string{"", "?global=false"} {
			w := newWorld(t)
			w.good(202, "POST", base+"/streams/lots"+kind, "")
			w.deploy("close", `export default ({ value }, db, { timers }) => { if (value === 'bad') throw new Error('no'); if (value === 'set') timers.after(60_000, 1) }`,
				`,"stream":"lots","attempts":100`)
			due := time.Now().Add(time.Minute).UnixMilli()
			w.good(202, "POST", base+"/streams/lots/messages", fmt.Sprintf(`[{"value":"set"},{"value":1,"due":%d},{"value":2,"due":%[1]d},{"value":"bad"}]`, due))
			expectParts(t, w.figuresOfOnlyFunction(), `"figures":{"backlog":3`, `"delayed":2,"failed"`, `"timers":1`)
			time.Sleep(time.Minute)
			expectParts(t, w.figuresOfOnlyFunction(), `"figures":{"backlog":1`, `"delayed":0,"failed"`, `"timers":0`)
		}
	})
}
