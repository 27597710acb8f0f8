package settest

import (
	"fmt"
	"testing"
)

// meshAwait waits until a query has the same result at all machines.
func (p *planet) meshAwait(fabric, query, want string, machines ...string) {
	p.Helper()
	for _, machine := range machines {
		p.eventually(func() error {
			reply, err := p.try(machine, fabric, fmt.Sprintf(`POST /cursor {"query": %q}`, query))
			if got := field(reply, "result").String(); err == nil && got != want {
				err = fmt.Errorf("%s at %s: %s, want %s", query, machine, got, want)
			}
			return err
		})
	}
}

func TestScopesReplicateBetweenSets(t *testing.T) {
	t.Parallel()
	p := newPlanet(t, "fra/a1", "fra/b1", "syd/a1", "syd/b1")
	p.call("fra/a1", "_system", `POST /database {"name": "shop", "options": {"dcList": "fra,syd"}}`)
	p.call("fra/a1", "shop", `POST /collection {"name": "c"}`)
	p.meshAwait("shop", "RETURN LENGTH(c)", "[0]", "syd/a1")
	for i, to := range []string{"fra/b", "syd/b", "fra/a", "syd/a", "fra/b"} {
		p.move("shop", to)
		p.call("fra/a1", "shop", `POST /document/c {}`)
		p.call("syd/a1", "shop", `POST /document/c {}`)
		p.meshAwait("shop", "RETURN LENGTH(c)", fmt.Sprintf("[%d]", 2*i+2), "fra/a1", "syd/a1")
	}
}
