package http_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// recordedMachines is a fake of a location's machine management. It lists one machine and records the requested changes.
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
	testnet.Run(t, func(t *testing.T) {
		if self := newWorld(t).good(200, "GET", base+"/mesh/self", "").String(); strings.Contains(self, "machines") {
			t.Errorf("a single machine reports %s", self)
		}
		machines := &recordedMachines{}
		w := newWorld(t, with(func(c *Config) { c.Machines = machines }))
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
	})
}

func (m *recordedMachines) Move(_ context.Context, tenant, fabric, machine string, force bool) error {
	return m.record(fmt.Sprintf("%s/%s %s %t", tenant, fabric, machine, force))
}

func (*recordedMachines) Placement(string) ([]string, float64) {
	return []string{"demo/shop", "acme/lab"}, 0.25
}

func TestMachineFabricRoutes(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		machines := &recordedMachines{}
		w := newWorld(t, with(func(c *Config) { c.Machines, c.Fabrics = machines, machines }))
		const move = "/_api/machines/b/fabrics"
		user := w.createUser("ana")
		w.good(200, "POST", move, `{"fabric":"shop"}`)
		w.good(200, "POST", move, `{"tenant":"acme","fabric":"lab","force":true}`)
		w.expectStatus(400, [][3]string{{"POST", move, `{}`}, {"POST", move, `{"fabric":"shop","force":"yes"}`}})
		w.expectStatus(403, [][3]string{{"POST", move, `{"fabric":"shop"}`}}, user...)
		if !slices.Equal(machines.changes, []string{"demo/shop b false", "acme/lab b true"}) {
			t.Errorf("the moves are %q", machines.changes)
		}
		for _, path := range []string{"/_api/machines", base + "/mesh/self"} {
			if reply := w.good(200, "GET", path, "").String(); !strings.Contains(reply, `["acme/lab","demo/shop"]`) || !strings.Contains(reply, `"busy":0.25`) {
				t.Errorf("%s: %s", path, reply)
			}
		}
		if reply := w.good(200, "GET", base+"/mesh/self", "", user...).String(); strings.Contains(reply, "acme") {
			t.Errorf("a user sees the fabric of another tenant: %s", reply)
		}
	})
}
