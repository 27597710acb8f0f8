package http_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// recordedSets remembers the last change that was asked for.
type recordedSets struct {
	Sets
	last string
}

func (s *recordedSets) record(format string, args ...any) error {
	s.last = fmt.Sprintf(format, args...)
	return nil
}

func (s *recordedSets) BeginMove(_ context.Context, m SetMove) error { return s.record("move %v", m) }

func (s *recordedSets) CancelMove(_ context.Context, m SetMove) error {
	return s.record("cancel %v", m)
}

func (s *recordedSets) Remove(_ context.Context, set string) error { return s.record("remove %s", set) }

func (s *recordedSets) SetDraining(_ context.Context, set string, draining bool) error {
	return s.record("drain %s %t", set, draining)
}

func (*recordedSets) Plan(context.Context) ([]PlannedMove, error) {
	return []PlannedMove{{SetMove: SetMove{Tenant: "demo", Fabric: "shop", To: "b"}, From: "a", Reason: "disk", Bytes: 7}}, nil
}

func (*recordedSets) List(context.Context) []Set {
	return []Set{{Name: "a", Up: true, Scopes: []SetScope{{Fabric: "shop", MovesTo: "b", CopiedBytes: 3}, {Fabric: "blog", MoveError: "no room"}}}, {Name: "b"}}
}

func TestSetRoutes(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		sets := new(recordedSets)
		w := newWorld(t, with(func(c *Config) { c.Sets = sets }))
		for _, c := range []struct {
			status                   int
			method, path, body, want string
		}{
			{202, "POST", "/b/fabrics", `{"fabric":"shop","force":true}`, "move {demo shop b true}"},
			{200, "DELETE", "/b/moves/shop.s1of2?tenant=other", "", "cancel {other shop.s1of2 b false}"},
			{202, "POST", "/b/drain", "", "drain b true"},
			{200, "PUT", "/b", "", "drain b false"},
			{200, "DELETE", "/b", "", "remove b"},
		} {
			if w.good(c.status, c.method, "/_api/sets"+c.path, c.body); sets.last != c.want {
				t.Errorf("%s %s: %s, want %s", c.method, c.path, sets.last, c.want)
			}
		}
		for path, want := range map[string]string{"": `"copiedBytes":3`, "/moves/plan": `"reason":"disk"`} {
			if reply := w.call("GET", "/_api/sets"+path, ""); !strings.Contains(reply.body, want) {
				t.Errorf("GET %s: %s lacks %s", path, reply.body, want)
			}
		}
	})
}
