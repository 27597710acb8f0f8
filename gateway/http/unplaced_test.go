package http_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestFileOfAnUnplacedRow(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.addSyd()
		w.createRegions("eu")
		w.good(200, "POST", base+"/collection", `{"name":"first"}`)
		w.good(202, "POST", base+"/document/first", `{"_key":"a"}`)
		w.good(201, "PUT", base+"/files/first/a/note", "text") // both locations now store files

		heal := w.loseSyd()
		w.good(200, "POST", base+"/collection", `{"name":"people","placement":{"here":["eu"]}}`)
		w.server = w.gateway("syd")
		w.good(200, "POST", base+"/collection", `{"name":"people"}`)
		w.good(202, "POST", base+"/document/people", `{"_key":"ana"}`)
		w.good(201, "PUT", base+"/files/people/ana/photo", "the bytes")
		heal()
		w.use(w.gateway("fra"))

		if got := w.call("GET", base+"/collection/people/unplaced/ana/photo", ""); got.status != 200 || got.body != "the bytes" {
			t.Errorf("the file is %d %s", got.status, got.body)
		}
	})
}
