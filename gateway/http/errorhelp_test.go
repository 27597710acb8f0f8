package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// A caller who may only run a function gets neither the details of a constraint violation nor a link to the logs.
func TestRunOnlyCallerSeesNoConstraintDetails(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newPromiseWorld(t)
		w.deploy("careless", `export default (event, db) => { db.update('shows', 'b', {seats: -1}) }`, "")
		got := w.bad(422, 30072, "POST", base+"/functions/careless/call", "", w.storeRole("runner", `{"workers":{"careless":["run"]}}`)...).String()
		if strings.Contains(got, "seats") || strings.Contains(got, "/logs") {
			t.Errorf("the caller gets %s", got)
		}
	})
}

func TestHelpForThePipelinesSubscription(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "PUT", base+"/pipelines/p", `{"text":"CREATE STREAM s (n LONG); CREATE SINK STREAM o (n LONG); INSERT INTO o SELECT n FROM s;"}`)
		name := field(t, w.good(200, "GET", base+"/streams/s/subscriptions", ""), "result").Items()[0].Str()
		got := w.bad(412, 30062, "DELETE", base+"/streams/s/subscriptions/"+name, "")
		if help := field(t, got, "errorHelp").Str(); !strings.Contains(help, "pipeline") {
			t.Errorf("the help is %q", help)
		}
	})
}
