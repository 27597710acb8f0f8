package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// TestHomes reads and moves the home of a strong document, the one location that may write it, in a fabric with a single location.
func TestHomes(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"accounts","strong":true}`)
		w.good(200, "POST", base+"/collection", `{"name":"notes"}`)
		w.good(202, "POST", base+"/document/accounts", `{"_key":"ana","balance":5}`)
		home := field(t, w.good(200, "GET", base+"/home/accounts/ana", ""), "home").Str()
		if home == "" {
			t.Fatal("a strong document has no home")
		}
		if got := w.good(200, "PUT", base+"/home/accounts/ana", `{"location":"`+home+`"}`); field(t, got, "home").Str() != home {
			t.Errorf("moved to where it was: %s", got)
		}
		if all := w.good(200, "GET", base+"/collection/accounts/homes", ""); field(t, all, "owner").Str() != home || field(t, all, "home").Str() != "document" {
			t.Errorf("homes: %s", all)
		}
		if free := w.good(200, "GET", base+"/home/notes/a", ""); strings.Contains(free.String(), `"home"`) {
			t.Errorf("a document that every location writes: %s", free)
		}
		w.bad(400, 10, "PUT", base+"/home/accounts/ana", `{"location":"nowhere"}`)
		w.bad(400, 10, "PUT", base+"/home/accounts/ana", `{}`)
		w.bad(400, 10, "PUT", base+"/home/notes/a", `{"location":"`+home+`"}`)
		w.bad(404, 1203, "GET", base+"/home/none/a", "")
		w.good(200, "PUT", base+"/collection/accounts/truncate", "")
		w.bad(404, 1202, "GET", base+"/document/accounts/ana", "")
	})
}
