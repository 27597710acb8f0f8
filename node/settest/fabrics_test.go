package settest

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// replyHas returns an error unless a request succeeds with all texts in its reply.
func replyHas(p *testplanet.Planet, machine, fabric, request string, texts ...string) error {
	reply, err := p.Try(machine, fabric, request)
	for _, text := range texts {
		if err == nil && !strings.Contains(reply.String(), text) {
			err = fmt.Errorf("%s at %s: want %s in %s", request, machine, text, reply)
		}
	}
	return err
}

func failsWith(p *testplanet.Planet, machine, fabric, request string, texts ...string) {
	p.Helper()
	_, err := p.Try(machine, fabric, request)
	p.WantError(err, texts...)
}

// awaitNoCopy waits until the owners of some sets, such as fra.b, have no open copy of a scope.
func awaitNoCopy(p *testplanet.Planet, tenant, scope string, endpoints ...string) {
	p.Helper()
	p.Eventually(func() error {
		for _, endpoint := range endpoints {
			if _, err := p.Fixture.Owner(endpoint).Fabric(tenant, scope); err == nil {
				return fmt.Errorf("%s still has %s", endpoint, scope)
			}
		}
		return nil
	})
}

func TestFabricsOfAllSetsAreThoseOfOneLocation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra/a1", "fra/b1")
		checkListsAndRightsAcrossSets(p)
		checkRecreationAcrossSets(p)
		checkTenantAcrossSets(p)
	})
}

func checkListsAndRightsAcrossSets(p *testplanet.Planet) {
	p.Call("fra/b1", "_system", `POST /database {"name": "shop"}`)
	p.Move("shop", "fra/b")
	p.Call("fra/a1", "shop", `PUT /database/metadata {"metadata": {"team": "sales"}}`)
	p.Eventually(func() error {
		return replyHas(p, "fra/a1", "shop", `POST /application/apply {"definition": {"collections": {"orders": {}}, "streams": {"news": {}}, "roles": {"clerk": {}}}}`, `"done":true`)
	})
	p.Call("fra/b1", "_system", `POST /user {"user": "ann", "passwd": "a long password", "roles": {"shop": ["clerk"]}}`)
	for _, fabric := range []string{"_system", "shop"} {
		p.Must(replyHas(p, "fra/b1", fabric, "GET /database/user", "_system", "shop", "sales"))
		failsWith(p, "fra/a1", fabric, "GET /query/current?all=true", "ask each fabric")
	}
	p.Call("fra/b1", "_system", `PUT /user/ann/database/shop {"grant": "ro"}`)
	p.Call("fra/b1", "_system", `PUT /user/ann/database/shop/collection/orders {"grant": "rw"}`)
	failsWith(p, "fra/b1", "_system", `PUT /user/ann/database/shop/collection/none {"grant": "rw"}`, " 404 ")
	failsWith(p, "fra/b1", "_system", `PUT /user/ann/database/shop/stream/c8locals.news {"grant": "rw"}`, "no local stream")
	p.Must(replyHas(p, "fra/a1", "_system", "GET /user/ann/database?full=true", `"orders":"rw"`))
}

func checkRecreationAcrossSets(p *testplanet.Planet) {
	used := map[string]bool{}
	checkNewOrigin := func(scope, set string) {
		p.Move(scope, "fra/"+set)
		f, err := p.Fixture.Owner(strings.TrimSuffix("fra."+set, ".a")).Fabric(tenant, scope)
		p.Must(err)
		origin := scope + " " + f.Status().Self.String()
		if used[origin] {
			p.Fatalf("the origin of %s is used again", origin)
		}
		used[origin] = true
	}
	for _, event := range []string{"", "down", "copying", "applied"} {
		checkNewOrigin("shop", "b")
		for _, set := range []string{"a", "b"} {
			p.Call("fra/a1", "shop", `POST /regions {"name": "eu", "locations": ["fra"]}`)
			checkNewOrigin("shop.eu", set)
			p.Call("fra/a1", "shop", `PATCH /regions/eu {"outside": "forward", "locations": ["fra"]}`)
			p.Call("fra/a1", "shop", "DELETE /regions/eu")
		}
		p.Call("fra/a1", "shop", `POST /document/orders {"_key": "once"}`)
		resume := holdMove(p, "shop", event)
		p.Call("fra/a1", "_system", "DELETE /database/shop")
		resume()
		failsWith(p, "fra/a1", "shop", "GET /document/orders/once", " 404 ")
		var created atomic.Int32
		_ = p.Each("fra", func(m *testplanet.Machine) error {
			if _, err := p.Try(m.Name, "_system", `POST /database {"name": "shop"}`); err == nil {
				created.Add(1)
			}
			return nil
		})
		if p.Start("fra/b1"); created.Load() != 1 {
			p.Fatalf("%q: %d concurrent creations have succeeded", event, created.Load())
		}
		p.Eventually(func() error { return replyHas(p, "fra/b1", "shop", `POST /collection {"name": "orders"}`) })
	}
}

// holdMove stops set b, or holds a move to set a at a step.
func holdMove(p *testplanet.Planet, scope, step string) (resume func()) {
	reached, resumed := make(chan struct{}), make(chan struct{})
	if step == "down" {
		p.Stop("fra/b1")
	} else if step != "" {
		var held atomic.Bool
		ctx := p.Ctx()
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
		p.MoveHook.Store(&hook)
		go func() { _ = p.Fixture.Owner("fra").MoveToSet(ctx, tenant, scope, "a", true) }()
		select {
		case <-reached:
		case <-ctx.Done():
			p.Fatalf("the move has not reached the step %s", step)
		}
	}
	return func() { close(resumed) }
}

func checkTenantAcrossSets(p *testplanet.Planet) {
	p.Call("fra/b1", "_system", `PUT /plan/small {"limits": {"fabrics": 1}}`)
	p.Call("fra/b1", "_system", `POST /tenant {"name": "acme", "passwd": "a long password", "plan": "small"}`)
	token, err := p.Client("fra/b1", "_system").Login(p.Ctx(), "acme", "root", "a long password")
	p.Must(err)
	p.Call("fra/b1", "_system", `POST /database {"name": "one"}`, "Authorization: bearer "+token)
	p.Eventually(func() error { return p.Fixture.Owner("fra").MoveToSet(p.Ctx(), "acme", "one", "b", true) })
	_, err = p.Try("fra/b1", "_system", `POST /database {"name": "two"}`, "Authorization: bearer "+token)
	p.WantError(err, "fabrics")
	p.Call("fra/b1", "_system", "DELETE /tenant/acme")
	awaitNoCopy(p, "acme", "one", "fra", "fra.b")
}
