package apptest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

// Two locations declare promises while each runs alone after a restart, and so has heard no other location's version.
func TestPromisesMergeAfterRestartsInAPartition(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := newMesh(t, nil)
	const path = "/collection/users/properties"
	rest := func(i int) restClient { return restClient{port: m.port + i, prefix: "/_fabric/_system"} }
	runAll := func(first func(), active ...string) {
		for i := range m.names {
			m.launch(i)
		}
		for _, p := range m.processes {
			p.waitReady()
		}
		first()
		for i, name := range m.names {
			until(t, "active promises at "+name, func() string {
				type promise struct{ Name, State string }
				var got struct{ Promises []promise }
				rest(i).send("GET", path, nil).decode(&got)
				if slices.ContainsFunc(active, func(name string) bool { return !slices.Contains(got.Promises, promise{name, "active"}) }) {
					return fmt.Sprint(got)
				}
				return ""
			})
		}
		m.sameDigests()
		for _, p := range m.processes {
			p.stop()
		}
	}
	runAll(func() {
		m.createCollection("users")
		// A location stores the others' versions in a round of upkeep. One that has activated its own promise has had such a round.
		for i, name := range m.names[:2] {
			m.createCollection(name)
			own := "/collection/" + name + "/properties"
			until(t, "upkeep at "+name, func() string {
				r := rest(i).send("PUT", own, object{"invariants": object{"unique": [][]string{{"id"}}}})
				if !strings.Contains(r.body, `"state":"active"`) {
					return r.String()
				}
				return ""
			})
		}
	})
	for i, invariants := range []object{{"unique": [][]string{{"email"}}}, {"check": []string{"age >= 0"}}} {
		m.launch(i)
		m.processes[i].waitReady()
		if r := rest(i).send("PUT", path, object{"invariants": invariants}); !r.ok() {
			t.Fatalf("at %s: %s", m.names[i], r)
		}
		m.processes[i].stop()
	}
	runAll(func() {}, "unique(email)", "check(age >= 0)")
}
