package apptest

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestPromisesConvergeDuringAnUpgrade declares a check at all locations at once, after each step of a rolling upgrade. All locations
// must agree on the outcome, whatever their versions. The first step also deploys functions.
func TestPromisesConvergeDuringAnUpgrade(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := startRelease(t, previousRelease)
	send := func(location int, method, path string, body any) (r restReply) {
		eventually(func() bool {
			r = restClient{port: m.port + location, prefix: "/_fabric/_system"}.send(method, path, body)
			return r.ok()
		})
		if !r.ok() {
			t.Errorf("%s %s at %s: %s", method, path, m.names[location], r)
		}
		return r
	}
	const path = "/collection/users/properties"
	send(0, "POST", "/collection", object{"name": "users", "invariants": object{"unique": [][]string{{"email"}}}})
	for upgraded := range slices.Backward(m.names) {
		m.processes[upgraded].stop()
		m.launch(upgraded)
		m.processes[upgraded].waitReady()
		if upgraded == len(m.names)-1 {
			deployBesideTheRelease(t, m, upgraded, send)
		}
		var declaring sync.WaitGroup
		for i, name := range m.names {
			declaring.Go(func() {
				send(i, "PUT", path, object{"invariants": object{"check": []string{fmt.Sprintf("%s > %d", name, upgraded)}}})
			})
		}
		declaring.Wait()
		until(t, "equal promises after the upgrade of "+m.names[upgraded], func() string {
			type promise struct{ Name, State string }
			var first, other struct{ Promises []promise }
			send(0, "GET", path, nil).decode(&first)
			pending := slices.ContainsFunc(first.Promises, func(p promise) bool { return p.State != "active" })
			if pending || len(first.Promises) < 2 || first.Promises[0].Name != "unique(email)" {
				return fmt.Sprint(first)
			}
			for i := range m.names {
				send(i, "GET", path, nil).decode(&other)
				if !slices.Equal(first.Promises, other.Promises) {
					return fmt.Sprint(first, other)
				}
			}
			return ""
		})
		m.sameDigests()
	}
}

// deployBesideTheRelease changes a function and its role at the only upgraded location. Then that and another first deploy one name at once.
func deployBesideTheRelease(t *testing.T, m *planetOfProcesses, upgraded int, send func(location int, method, path string, body any) restReply) {
	await := func(location int, method, path, text string) {
		until(t, path+" at "+m.names[location], func() string {
			if r := (restClient{port: m.port + location, prefix: "/_fabric/_system"}).send(method, path, nil); !strings.Contains(r.body, text) {
				return fmt.Sprintf("%s, want %s", r, text)
			}
			return ""
		})
	}
	for _, step := range []struct {
		at         int
		collection string
	}{{0, "a"}, {upgraded, "b"}} {
		r := send(step.at, "POST", "/application/apply", fmt.Sprintf(`{"definition": {"collections": {"a": {}, "b": {}}, "roles": {"app": {"collections": {%q: ["read", "write"]}}},
			"functions": {"order": {"roles": ["app"], "action": true, "code": "export default async (e, db) => { await db.insert('%[1]s', {}); return 'wrote %[1]s' }"}}}}`, step.collection))
		if step.at == upgraded && !strings.Contains(r.body, "running calls of the action order") {
			t.Errorf("the apply does not warn: %s", r)
		}
		for i := range m.names {
			await(i, "POST", "/functions/order/call", "wrote "+step.collection)
		}
	}

	var deploying sync.WaitGroup
	for _, i := range []int{0, upgraded} {
		deploying.Go(func() {
			r := send(i, "PUT", "/functions/twice", object{"code": fmt.Sprintf("export default () => 'code of %s'", m.names[i])})
			if i == upgraded && !strings.Contains(r.body, "a location runs 0.4.0") {
				t.Errorf("the deployment does not warn: %s", r)
			}
		})
	}
	deploying.Wait()
	for i := range m.names {
		until(t, "both versions at "+m.names[i], func() string {
			var f struct{ Result struct{ Versions []object } }
			if send(i, "GET", "/functions/twice", nil).decode(&f); len(f.Result.Versions) != 2 {
				return fmt.Sprint(f)
			}
			return ""
		})
		await(i, "POST", "/functions/twice/call", send(0, "POST", "/functions/twice/call", nil).body)
	}
}
