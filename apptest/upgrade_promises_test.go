package apptest

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestPromisesConvergeDuringAnUpgrade declares a check at all locations at once, after each step of a rolling upgrade. All locations
// must agree on the outcome, whatever their versions.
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
