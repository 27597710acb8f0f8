package api

import (
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/api/session"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// TestLostIsForgotten: a client keeps its token when an answer has none, so an answer that tells of a loss needs one, even
// when there is nothing else to remember.
func TestLostIsForgotten(t *testing.T) {
	t.Parallel()
	f, err := fabric.Open(fabric.Config{Name: "f", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	if text := (&Service{}).AppendSession(nil, &Call{Fabric: f}); len(text) > 0 {
		t.Errorf("nothing to remember gives the token %s", text)
	}
	text := string((&Service{}).AppendSession(nil, &Call{Fabric: f, lost: []string{"syd"}}))
	if own, others, err := session.Parse(text, "", ""); text == "" || err != nil || len(own) > 0 || !reflect.DeepEqual(others, session.Others{}) {
		t.Errorf("a loss gives the token %q, of %v and %v, %v", text, own, others, err)
	}
}
