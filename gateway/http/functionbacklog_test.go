package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestDroppingABacklogWarns(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t, heldRunners)
		for _, name := range []string{"first", "second"} {
			w.good(202, "POST", base+"/streams/"+name, "")
		}
		deploy := func(stream string) [3]string {
			return [3]string{"PUT", "", `{"code":"export default () => 1","stream":"` + stream + `"}`}
		}
		for i, step := range []struct {
			request         [3]string
			want, publishTo string
		}{
			{deploy("first"), "", "first"},
			{deploy("first"), "", "first"},
			{deploy("second"), `\"first\" that it had not handled (2)`, "second"},
			{[3]string{"POST", "/rollback", ""}, `\"second\" that it had not handled (1)`, "second"},
			{deploy("second"), "", "second"},
		} {
			reply := w.good(200, step.request[0], base+"/functions/f"+step.request[1], step.request[2])
			if warnings, warned := reply.Get("warnings"); warned != (step.want != "") || !strings.Contains(warnings.String(), step.want) {
				t.Errorf("step %d: %s, want a warning with %q", i, reply, step.want)
			}
			w.publishValues(step.publishTo, "1")
		}
	})
}

func TestFunctionThatFollowsItsDropAtOnceHasNoBacklog(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t, heldRunners)
		for _, name := range []string{"first", "second"} {
			w.good(202, "POST", base+"/streams/"+name, "")
		}
		const deployment = `{"code":"export default () => 1","stream":"first"}`
		w.good(200, "PUT", base+"/functions/f", deployment)
		w.publishValues("first", "1")
		w.good(200, "DELETE", base+"/functions/f", "")
		w.good(200, "PUT", base+"/functions/f", deployment)
		if reply := w.good(200, "PUT", base+"/functions/f", strings.Replace(deployment, "first", "second", 1)); strings.Contains(reply.String(), "had not handled") {
			t.Errorf("it has had the backlog of the dropped function: %s", reply)
		}
	})
}

func TestAReplacedStreamBlocksNoDeployment(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const plain, triggered = `{"code":"export default () => 1"}`, `{"code":"export default () => 1","stream":"orders"}`
		w.good(202, "POST", base+"/streams/orders", "")
		w.good(200, "PUT", base+"/functions/back", plain)
		w.good(200, "PUT", base+"/functions/back", triggered)
		w.good(200, "PUT", base+"/functions/forward", triggered)
		w.good(202, "DELETE", base+"/streams/orders?force=true", "")
		w.good(200, "POST", base+"/collection", `{"name":"orders"}`)

		w.good(200, "GET", base+"/functions?figures=true", "")
		w.good(200, "POST", base+"/functions/back/rollback", "")
		w.good(200, "PUT", base+"/functions/forward", plain)
	})
}
