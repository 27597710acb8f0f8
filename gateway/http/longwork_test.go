package http_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// withUsers creates the collection users with 1,200 documents, so that a truncation or an index build needs several batches.
func withUsers(t *testing.T, invariants string) *world {
	t.Helper()
	w := newWorld(t)
	w.good(200, "POST", base+"/collection", `{"name":"users","invariants":`+invariants+`}`)
	w.good(201, "POST", base+"/cursor", queryOf("FOR i IN 1000..2199 INSERT {_key: TO_STRING(i), email: i, badge: i, of: {boss: TO_STRING(3199 - i)}} INTO users"))
	return w
}

func (w *world) usersLeft() string {
	return field(w.t, w.good(200, "GET", base+"/collection/users/count", ""), "count").String()
}

// TestLongWorkOutlastsTheDefaultDeadline slows each operation down by stalling the disk for a minute.
func TestLongWorkOutlastsTheDefaultDeadline(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ method, path, body, left string }{
		"truncate": {"PUT", "/collection/users/truncate", "", "0"},
		"import":   {"POST", "/import?collection=users&type=documents&overwrite=true", `{"email":1}`, "1"},
		"index":    {"POST", "/index?collection=users", `{"type":"persistent","fields":["badge"]}`, "1200"},
		"promise":  {"PUT", "/collection/users/properties", `{"invariants":{"check":["badge > 0"]}}`, "1200"},
	} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				w := withUsers(t, `{"unique":[["email"]]}`)
				time.AfterFunc(time.Minute, w.disk.stall())
				a := w.call(c.method, base+c.path, c.body)
				time.Sleep(time.Minute)
				if left := w.usersLeft(); a.status >= 300 || left != c.left {
					t.Errorf("%d %s; %s documents are left", a.status, a.body, left)
				}
			})
		})
	}
}

func TestDeadlineOfTheCallerEndsATruncation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := withUsers(t, `{"unique":[["email"]]}`)
		resume := w.disk.stall()
		w.bad(504, 30004, "PUT", base+"/collection/users/truncate", "", "Selvedge-Deadline", "1s")
		resume()
	})
}

// References within a collection do not block its truncation. A reference from another collection blocks it before anything is removed.
func TestTruncationInBatchesAndReferences(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := withUsers(t, `{"unique":[["email"]],"reference":{"of.boss":"users"}}`)
		w.good(200, "PUT", base+"/collection/users/truncate", "")
		if left := w.usersLeft(); left != "0" {
			t.Errorf("%s documents are left", left)
		}
		w.good(201, "POST", base+"/cursor", queryOf("FOR i IN 1000..1599 INSERT {_key: TO_STRING(i)} INTO users"))
		w.good(200, "POST", base+"/collection", `{"name":"orders","invariants":{"reference":{"user":"users"}}}`)
		w.good(202, "POST", base+"/document/orders", `{"user":"1599"}`)
		w.bad(409, 30026, "PUT", base+"/collection/users/truncate", "")
		if left := w.usersLeft(); left != "600" {
			t.Errorf("a refused truncation has left %s of 600 documents", left)
		}
	})
}

func TestActiveUniqueKeyTakesInserts(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := withUsers(t, `{}`)
		declared := w.good(200, "PUT", base+"/collection/users/properties", `{"invariants":{"unique":[["email"]]}}`)
		if !strings.Contains(declared.String(), `"state":"active"`) {
			t.Fatalf("%s", declared)
		}
		if a := w.call("POST", base+"/document/users", `{"email":1}`); a.status >= 300 {
			t.Errorf("a new value: %d %s", a.status, a.body)
		}
		w.bad(409, 1210, "POST", base+"/document/users", `{"email":2199}`)
	})
}

// A change of properties warns of each constraint (promise) that it removes.
func TestRemovingConstraintsReturnsWarnings(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"users","strong":true,"invariants":{"unique":[["email"]],"check":["age > 0"]}}`)
		for _, c := range [][2]string{
			{`{"invariants":{"unique":[["email"],["badge"]]}}`, "[]"},
			{`{"invariants":{"unique":[["badge"]]}}`, "[unique(email)]"},
			{`{"strong":false,"invariants":null}`, "[strong unique(badge) check(age > 0)]"},
		} {
			warnings, _ := w.good(200, "PUT", base+"/collection/users/properties", c[0]).Get("warnings")
			var names []string
			for _, warning := range warnings.Items() {
				name, _, _ := strings.Cut(warning.Str(), " is withdrawn")
				names = append(names, name)
			}
			if fmt.Sprint(names) != c[1] {
				t.Errorf("%s warns of %v, want %s", c[0], names, c[1])
			}
		}
	})
}
