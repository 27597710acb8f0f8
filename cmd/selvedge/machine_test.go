package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// withDevMachines runs the location fra on a data folder while use runs. Each call takes new ports.
func withDevMachines(t *testing.T, data string, machines int, use func(devLocation)) {
	t.Helper()
	d := testplanet.NewDev(t, "fra", data, func(c *node.DevConfig) { c.Machines, c.Port = machines, testnet.Ports(t, 3) })
	defer d.Stop()
	use(devLocation{d.Locations()[0].URL, testplanet.Key})
}

// awaitFollowers waits until the location has an owner (its leading machine) and exactly the given number of followers. It returns the owner.
func awaitFollowers(t *testing.T, l devLocation, followers int) (owner client.Machine) {
	t.Helper()
	err := testplanet.Poll(examplePatience, func() error {
		r := l.command(t, "machine", "list", "--output", "json")
		var list []client.Machine
		if json.Unmarshal([]byte(r.out), &list) == nil && len(list) == followers+1 && strings.Count(r.out, client.MachineFollower) == followers {
			for _, owner = range list {
				if owner.State == client.MachineOwner {
					return nil
				}
			}
		}
		return fmt.Errorf("want %d followers: %+v", followers, r)
	})
	if err != nil {
		t.Fatal(err)
	}
	return owner
}

func TestMachineCommands(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		data := t.TempDir()
		withDevMachines(t, data, 1, func(l devLocation) {
			l.command(t, "machine", "list").want(t, exitDone, "single machine")
			l.command(t, "machine", "remove", "a").want(t, exitFailed, "single machine", "machine.name")
			l.command(t, "machine", "move", "shop", "a").want(t, exitFailed, "single machine")
			l.command(t, "collection", "create", "kept").want(t, exitDone)
		})
		withDevMachines(t, data, 3, func(l devLocation) {
			first := awaitFollowers(t, l, 2)
			l.command(t, "machine", "drain", "x").want(t, exitFailed, "machine not found", "selvedge machine list")
			l.command(t, "machine", "drain", first.Name).want(t, exitDone, "owns the location")
			l.command(t, "machine", "list").want(t, exitDone, "drained")
			l.command(t, "audit", "--operation", "drainMachine").want(t, exitDone, "drainMachine "+first.Name) // the old owner has written it
			l.command(t, "machine", "add", first.Name).want(t, exitDone)

			second := awaitFollowers(t, l, 2)
			l.command(t, "machine", "remove", second.Name).want(t, exitDone)
			awaitFollowers(t, l, 1)
			l.command(t, "machine", "add", second.Address).want(t, exitDone)
			awaitFollowers(t, l, 2)
			l.command(t, "machine", "remove", "c").want(t, exitDone)
		})
		withDevMachines(t, data, 0, func(l devLocation) {
			awaitFollowers(t, l, 2)
			l.command(t, "collection", "list").want(t, exitDone, "kept")
		})
	})
}

func TestDevRefusesInvalidMachineCounts(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	if err := os.Mkdir(filepath.Join(data, "fra.c"), 0o700); err != nil {
		t.Fatal(err)
	}
	for flags, message := range map[string]string{
		"--machines 0":                "at least 1",
		"--machines -1":               "want 1 to 7",
		"--machines 8":                "want 1 to 7",
		"--machines 2":                "have 3",
		"--machines 3 --locations 17": "at most 16 locations",
		"--machines 3 --port 65534":   "lower port",
	} {
		runWith(t, "", nil, append([]string{"dev", "--locations", "fra", "--data", data}, strings.Fields(flags)...)...).want(t, exitUsage, message)
	}
}

func TestMachineMoveAndPlacement(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.Method == http.MethodGet {
			_, _ = io.WriteString(w, `{"result":[{"name":"a","busy":0.417,"fabrics":["acme/shop"`+strings.Repeat(`,"acme/x"`, 999)+`]}]}`)
			return
		}
		body, _ := io.ReadAll(r.Body)
		if r.URL.Path != "/_api/machines/b/fabrics" || strings.TrimSpace(string(body)) != `{"tenant":"acme","fabric":"shop","force":true}` {
			t.Errorf("%s got %s", r.URL.Path, body)
		}
		_, _ = io.WriteString(w, `{"result":true}`)
	}))
	defer server.Close()
	l := devLocation{server.URL, testKey}
	l.command(t, "machine", "list").want(t, exitDone, "42%", "acme/shop, acme/x, acme/x and 997 more")
	l.command(t, "machine", "move", "acme/shop", "b", "--force").want(t, exitDone, "runs on machine b")
	for _, fabric := range []string{"", "/shop", "acme/", "a/b/c"} {
		l.command(t, "machine", "move", fabric, "b").want(t, exitUsage, "TENANT/FABRIC")
	}
}

func TestMajorityWithoutADrainedMachine(t *testing.T) {
	t.Parallel()
	for third, want := range map[string]bool{client.MachineFollower: true, client.MachineDrained: true, client.MachineDown: false, client.MachineJoining: false} {
		list := []client.Machine{{Name: "a", State: client.MachineDrained, Voter: true}, {Name: "b", State: client.MachineOwner, Voter: true},
			{Name: "c", State: third, Voter: third != client.MachineJoining}}
		if hasMajorityWithout(list, "a") != want {
			t.Errorf("the third machine is %s: want %t", third, want)
		}
	}
}
