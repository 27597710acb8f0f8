package apptest

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/apptest/released"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// takenNames are collection names that users of the previous release could create, and that later releases reserve for the system.
var takenNames = strings.Fields(`_audit _functioncode _functionreplies _functions _materialized _materialized_x _owners _pipelines
	_pipelinestates _queryfunctions _roles _schedules _slices _tenants _timers`)

// mustAnswer sends a request that must succeed, and returns the body of the reply.
func mustAnswer(t *testing.T, port int, method, path, body string) string {
	t.Helper()
	reply := sendAsRoot(t, port, released.Request{Method: method, Path: path, Body: body})
	if reply.Status >= http.StatusBadRequest {
		t.Fatalf("%s %s: %d %s", method, path, reply.Status, reply.Body)
	}
	return string(reply.Body)
}

// awaitAnswer waits until the reply to a GET contains a text.
func awaitAnswer(t *testing.T, port int, path, want string) {
	t.Helper()
	until(t, "GET "+path, func() string {
		if body := string(sendAsRoot(t, port, released.Request{Method: http.MethodGet, Path: path}).Body); !strings.Contains(body, want) {
			return fmt.Sprintf("no %s in %s", want, body)
		}
		return ""
	})
}

// upgradeAll restarts all locations with the current binary. It opens and closes each store in between, which simulates a crash right
// after the store's format version was raised.
func (m *planetOfProcesses) upgradeAll() {
	m.t.Helper()
	for i, name := range m.names {
		m.processes[i].stop()
		db, err := pebble.Open(filepath.Join(m.folder, name), pebble.Options{})
		must(m.t, err)
		must(m.t, db.Close())
	}
	m.launchBinary(built)
}

// An upgrade renames a user's collection whose name the system now reserves, by adding the prefix "_moved". All locations do that at once.
func TestUpgradeMovesCollectionsWithTakenNames(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m, _ := startWriters(t, firstRelease)
	fra, syd, tok := m.port, m.port+1, m.port+2
	mustAnswer(t, fra, "POST", "/_api/collection", `{"name":"_moved_timers","isSystem":true}`)
	moved := map[string]string{}
	for _, name := range takenNames {
		moved[name] = "_moved" + name
		mustAnswer(t, fra, "POST", "/_api/collection", `{"name":"`+name+`","isSystem":true}`)
		mustAnswer(t, fra, "POST", "/_api/document/"+name, `{"_key":"old","n":1}`)
	}
	moved["_timers"] += "2"
	mustAnswer(t, fra, "POST", "/_api/index?collection=_timers", `{"type":"persistent","fields":["n"],"name":"by_n"}`)
	mustAnswer(t, tok, "POST", "/_fabric/shop/_api/collection", `{"name":"_roles","isSystem":true,"isLocal":true}`)
	mustAnswer(t, tok, "POST", "/_fabric/shop/_api/document/_roles", `{"_key":"local"}`)
	m.converge("_timers", 1)

	m.upgradeAll()
	if log := m.processes[0].text() + m.processes[1].text() + m.processes[2].text(); !strings.Contains(log, "a collection was moved") || !strings.Contains(log, "_moved_timers2") {
		t.Fatalf("the logs do not report the moves:\n%s", log)
	}
	awaitAnswer(t, tok, "/_api/mesh/events", "was moved to _moved_roles")
	mustAnswer(t, tok, "GET", "/_fabric/shop/_api/document/_moved_roles/local", "")
	mustAnswer(t, tok, "GET", "/_api/index/_moved_timers2/by_n", "")

	// Deploying a function creates system collections with such names in both fabrics.
	const echo = `{"code":"export default function (event) { return event }"}`
	mustAnswer(t, tok, "PUT", "/_api/functions/echo", echo)
	mustAnswer(t, tok, "PUT", "/_fabric/shop/_api/functions/echo", echo)
	awaitAnswer(t, syd, "/_fabric/shop/_api/functions/echo", "export default")
	for _, to := range moved {
		mustAnswer(t, tok, "POST", "/_api/document/"+to, `{"_key":"new","n":2}`)
		awaitAnswer(t, fra, "/_api/document/"+to+"/new", `"n":2`)
		mustAnswer(t, fra, "PATCH", "/_api/document/"+to+"/old", `{"n":3}`)
	}

	mustAnswer(t, fra, "PUT", "/_api/role/guest", `{"collections":{"_moved_roles":["read"]}}`)
	mustAnswer(t, fra, "PUT", "/_api/collection/_moved_audit/properties", `{"invariants":{"unique":[["n"]]}}`)
	for _, port := range []int{fra, syd, tok} {
		for _, to := range moved {
			awaitAnswer(t, port, "/_api/document/"+to+"/old", `"n":3`)
			awaitAnswer(t, port, "/_api/collection/"+to+"/count", `"count":2`)
		}
		awaitAnswer(t, port, "/_api/role/guest", `"read"`)
		awaitAnswer(t, port, "/_api/functions/echo", "export default")
		awaitAnswer(t, port, "/_fabric/shop/_api/functions/echo", "export default")
		awaitAnswer(t, port, "/_fabric/shop/_api/collection/_moved_functions", "1203")
	}
	until(t, "syd gets a unique value from fra", func() string {
		reply := sendAsRoot(t, syd, released.Request{Method: http.MethodPost, Path: "/_api/document/_moved_audit", Body: `{"n":4}`})
		if reply.Status != http.StatusCreated && reply.Status != http.StatusAccepted {
			return string(reply.Body)
		}
		return ""
	})
	mustAnswer(t, syd, "PUT", "/_api/collection/_moved_timers2/truncate", "")
	mustAnswer(t, syd, "DELETE", "/_api/collection/_moved_roles", "")
	awaitAnswer(t, fra, "/_api/collection/_moved_roles", "1203")
	mustAnswer(t, fra, "GET", "/_api/role/guest", "")
	m.converge("_moved_timers2", 0)
}

// No route lets a user create a collection with a dot in its name. The naming rule for system collections relies on this.
func TestUsersCannotCreateNamesWithADot(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	send := releasedLocation(t)
	for _, r := range []released.Request{
		{Path: "/_api/collection", Body: `{"name":"_system.probe","isSystem":true}`},
		{Path: "/_api/collection", Body: `{"name":"_system.probe","isSystem":true,"materialized":"RETURN {}"}`},
		{Path: "/_api/kv/_system.probe"},
		{Path: "/_api/streams/_system.probe"},
		{Path: "/_api/graph", Body: `{"name":"g","orphanCollections":["_system.probe"]}`},
	} {
		r.Method = http.MethodPost
		if reply := send(r); reply.Status != http.StatusBadRequest {
			t.Errorf("POST %s %s: %d %s", r.Path, r.Body, reply.Status, reply.Body)
		}
	}
}
