package http

import (
	"context"
	"slices"
	"strings"
	"testing"
)

// recordedMachines is a location with one named machine that records the changes asked of it.
type recordedMachines struct{ changes []string }

func (*recordedMachines) List() []Machine {
	return []Machine{{Name: "a", Address: "127.0.0.1:8600", State: "owner", Voter: true}}
}

func (*recordedMachines) Refresh(context.Context) {}

func (m *recordedMachines) record(change string) error {
	m.changes = append(m.changes, change)
	return nil
}

func (m *recordedMachines) Add(_ context.Context, name string) error { return m.record("add " + name) }

func (m *recordedMachines) Drain(_ context.Context, name string) error {
	return m.record("drain " + name)
}

func (m *recordedMachines) Remove(_ context.Context, name string) error {
	return m.record("remove " + name)
}

func TestMachineRoutes(t *testing.T) {
	t.Parallel()
	w, machines := newWorld(t), &recordedMachines{}
	if self := w.good(200, "GET", base+"/mesh/self", "").String(); strings.Contains(self, "machines") {
		t.Errorf("a single machine reports %s", self)
	}
	w.server.machines = machines
	w.good(202, "POST", "/_api/machines/b/drain", "")
	w.good(200, "DELETE", "/_api/machines/b", "")
	w.good(200, "PUT", "/_api/machines/%5B::1%5D:8600", "")
	if !slices.Equal(machines.changes, []string{"drain b", "remove b", "add [::1]:8600"}) {
		t.Errorf("the changes are %q", machines.changes)
	}
	for path, withAddress := range map[string]bool{"/_api/machines": true, base + "/mesh/self": false} {
		if reply := w.good(200, "GET", path, "").String(); !strings.Contains(reply, `"owner"`) || strings.Contains(reply, `"address"`) != withAddress {
			t.Errorf("%s: %s", path, reply)
		}
	}
}
