package settest

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
)

// replyHas returns an error unless a request succeeds with all texts in its reply.
func (p *planet) replyHas(machine, fabric, request string, texts ...string) error {
	reply, err := p.try(machine, fabric, request)
	for _, text := range texts {
		if err == nil && !strings.Contains(reply.String(), text) {
			err = fmt.Errorf("%s at %s: want %s in %s", request, machine, text, reply)
		}
	}
	return err
}

func (p *planet) failsWith(machine, fabric, request string, texts ...string) {
	p.Helper()
	_, err := p.try(machine, fabric, request)
	p.wantError(err, texts...)
}

// awaitNoCopy waits until the owners of some sets, such as fra.b, have no open copy of a scope.
func (p *planet) awaitNoCopy(tenant, scope string, endpoints ...string) {
	p.Helper()
	p.eventually(func() error {
		for _, endpoint := range endpoints {
			if _, err := p.fixture.Owner(endpoint).Fabric(tenant, scope); err == nil {
				return fmt.Errorf("%s still has %s", endpoint, scope)
			}
		}
		return nil
	})
}

func TestFabricsOfAllSetsAreThoseOfOneLocation(t *testing.T) {
	t.Parallel()
	p := newPlanet(t, "fra/a1", "fra/b1")
	checkListsAndRightsAcrossSets(p)
	checkRecreationAcrossSets(p)
	checkTenantAcrossSets(p)
}

func checkListsAndRightsAcrossSets(p *planet) {
	p.call("fra/b1", "_system", `POST /database {"name": "shop"}`)
	p.move("shop", "fra/b")
	p.call("fra/a1", "shop", `PUT /database/metadata {"metadata": {"team": "sales"}}`)
	p.eventually(func() error {
		return p.replyHas("fra/a1", "shop", `POST /application/apply {"definition": {"collections": {"orders": {}}, "streams": {"news": {}}, "roles": {"clerk": {}}}}`, `"done":true`)
	})
	p.call("fra/b1", "_system", `POST /user {"user": "ann", "passwd": "a long password", "roles": {"shop": ["clerk"]}}`)
	for _, fabric := range []string{"_system", "shop"} {
		p.must(p.replyHas("fra/b1", fabric, "GET /database/user", "_system", "shop", "sales"))
		p.failsWith("fra/a1", fabric, "GET /query/current?all=true", "ask each fabric")
	}
	p.call("fra/b1", "_system", `PUT /user/ann/database/shop {"grant": "ro"}`)
	p.call("fra/b1", "_system", `PUT /user/ann/database/shop/collection/orders {"grant": "rw"}`)
	p.failsWith("fra/b1", "_system", `PUT /user/ann/database/shop/collection/none {"grant": "rw"}`, " 404 ")
	p.failsWith("fra/b1", "_system", `PUT /user/ann/database/shop/stream/c8locals.news {"grant": "rw"}`, "no local stream")
	p.must(p.replyHas("fra/a1", "_system", "GET /user/ann/database?full=true", `"orders":"rw"`))
}

func checkRecreationAcrossSets(p *planet) {
	used := map[string]bool{}
	checkNewOrigin := func(scope, set string) {
		p.move(scope, "fra/"+set)
		f, err := p.fixture.Owner(strings.TrimSuffix("fra."+set, ".a")).Fabric(tenant, scope)
		p.must(err)
		origin := scope + " " + f.Status().Self.String()
		if used[origin] {
			p.Fatalf("the origin of %s is used again", origin)
		}
		used[origin] = true
	}
	for _, event := range []string{"", "down", "copying", "applied"} {
		checkNewOrigin("shop", "b")
		for _, set := range []string{"a", "b"} {
			p.call("fra/a1", "shop", `POST /regions {"name": "eu", "locations": ["fra"]}`)
			checkNewOrigin("shop.eu", set)
			p.call("fra/a1", "shop", `PATCH /regions/eu {"outside": "forward", "locations": ["fra"]}`)
			p.call("fra/a1", "shop", "DELETE /regions/eu")
		}
		p.call("fra/a1", "shop", `POST /document/orders {"_key": "once"}`)
		resume := holdMove(p, "shop", event)
		p.call("fra/a1", "_system", "DELETE /database/shop")
		resume()
		p.failsWith("fra/a1", "shop", "GET /document/orders/once", " 404 ")
		var created atomic.Int32
		_ = p.each("fra", func(m *machine) error {
			if _, err := p.try(m.name, "_system", `POST /database {"name": "shop"}`); err == nil {
				created.Add(1)
			}
			return nil
		})
		if p.start("fra/b1"); created.Load() != 1 {
			p.Fatalf("%q: %d concurrent creations have succeeded", event, created.Load())
		}
		p.eventually(func() error { return p.replyHas("fra/b1", "shop", `POST /collection {"name": "orders"}`) })
	}
}

// holdMove stops set b, or holds a move to set a at a step.
func holdMove(p *planet, scope, step string) (resume func()) {
	reached, resumed := make(chan struct{}), make(chan struct{})
	if step == "down" {
		p.stop("fra/b1")
	} else if step != "" {
		var held atomic.Bool
		ctx := p.ctx()
		hook := func(_, at string) bool {
			if at == step && !held.Swap(true) {
				close(reached)
				select {
				case <-resumed:
				case <-ctx.Done():
				}
			}
			return false
		}
		p.onStep.Store(&hook)
		go func() { _ = p.fixture.Owner("fra").MoveToSet(ctx, tenant, scope, "a", true) }()
		select {
		case <-reached:
		case <-ctx.Done():
			p.Fatalf("the move has not reached the step %s", step)
		}
	}
	return func() { close(resumed) }
}

func checkTenantAcrossSets(p *planet) {
	p.call("fra/b1", "_system", `PUT /plan/small {"limits": {"fabrics": 1}}`)
	p.call("fra/b1", "_system", `POST /tenant {"name": "acme", "passwd": "a long password", "plan": "small"}`)
	token, err := p.client("fra/b1", "_system").Login(p.ctx(), "acme", "root", "a long password")
	p.must(err)
	p.call("fra/b1", "_system", `POST /database {"name": "one"}`, "Authorization: bearer "+token)
	p.eventually(func() error { return p.fixture.Owner("fra").MoveToSet(p.ctx(), "acme", "one", "b", true) })
	_, err = p.try("fra/b1", "_system", `POST /database {"name": "two"}`, "Authorization: bearer "+token)
	p.wantError(err, "fabrics")
	p.call("fra/b1", "_system", "DELETE /tenant/acme")
	p.awaitNoCopy("acme", "one", "fra", "fra.b")
}
