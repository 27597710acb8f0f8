package subject

import (
	"context"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// fixture has the regions (geo-partitions) eu and us, with one location each, for tests that move and erase data subjects. The
// simulator covers regions with several locations.
type fixture struct {
	*testing.T
	eu, us        *testRegion
	others        sync.Map // further regions by name
	dropped       []string
	unstable      atomic.Bool  // writes do not become stable, as if another member were cut off
	repliesToLose atomic.Int32 // number of further import calls whose reply is lost
}

type testRegion struct {
	Member
	w     *fixture
	name  string
	db    *memory.DB
	level func() uint32 // the lowest feature level of its members; nil for the current one

	cleared func([]string) ([]string, error) // see Runner.Cleared
}

func withFixture(t *testing.T, test func(w *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		w := &fixture{T: t}
		w.eu, w.us = w.newRegion("eu", 1), w.newRegion("us", 1)
		test(w)
	})
}

func (w *fixture) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *fixture) parse(text string) value.Value {
	w.Helper()
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	w.check(err)
	return v
}

func (w *fixture) regionByName(name string) *testRegion {
	if other, ok := w.others.Load(name); ok {
		return other.(*testRegion)
	}
	return map[string]*testRegion{"eu": w.eu, "us": w.us}[name]
}

func (w *fixture) regionNames() ([]string, error) {
	names := []string{"eu", "us"}
	for name := range w.others.Range {
		names = append(names, name.(string))
	}
	return names, nil
}

// endpoints is a call.Registry in which each fabric has one region, with the fabric's name.
type endpoints map[string]call.Endpoint

func (e endpoints) Register(one call.Endpoint) { e[one.Declaration().Method] = one }
func (endpoints) URLs(call.Ref) []string       { return nil }
func (endpoints) List(_, name string) ([]call.Info, error) {
	return []call.Info{{Region: region.Region{Name: name}, Member: true}}, nil
}

func (w *fixture) call(ctx context.Context, name, method string, body []byte) ([]byte, error) {
	if w.regionByName(name) == nil {
		return nil, errcode.Fail(errcode.RegionNotFound, "%s", name)
	}
	all := endpoints{}
	Register(all, func(call.Inbound) *Member { return &w.regionByName(name).Member })
	reply, err := all[method].Serve(ctx, call.Inbound{Ref: call.Ref{Fabric: name, Region: name}, Body: body})
	if method == importMethod && w.repliesToLose.Add(-1) >= 0 {
		return nil, errcode.Fail(errcode.RegionUnreachable, "the reply was lost")
	}
	return reply, err
}

func (w *fixture) newRegion(name string, origin clock.Origin) *testRegion {
	s := &testRegion{w: w, name: name, db: memory.New(memory.Options{}), Member: Member{Clock: env.Real().Clock, Rand: env.Real().Rand, Call: w.call, Regions: w.regionNames}}
	s.Dropped = func() []string { return w.dropped }
	s.open()
	w.Cleanup(func() { _ = s.Fabric.Close() })
	w.check(s.Fabric.Create(w.Context(), member.Change{Kind: member.Create, Origin: origin, Fabric: name, Name: name + "1"}))
	s.create(fabric.CollectionSpec{Name: "people", Events: true}, "region", `{"invariants":{"unique":[["mail"]]}}`)
	s.create(fabric.CollectionSpec{Name: "orders"}, "of", `{"invariants":{"reference":{"of":"people","gift":"people","pair":"orders"}}}`)
	return s
}

func (s *testRegion) open() {
	var err error
	s.Fabric, err = fabric.Open(fabric.Config{Name: s.name, DB: s.db, Env: env.Real(), Options: fabric.Options{Number: 1}, Feature: s.level, Scope: fabric.Scope{Region: s.name}})
	s.w.check(err)
}

func (s *testRegion) create(spec fabric.CollectionSpec, by, options string) {
	s.w.Helper()
	spec.Type, spec.Extra = max(spec.Type, fabric.DocumentCollection), map[string]string{schema.ExtraPlacement: `{"by":"` + by + `"}`}
	var strong, invariants *value.Value
	types := map[string]value.Value{}
	for _, m := range s.w.parse(options).Members() {
		switch m.Name {
		case "strong":
			strong = &m.Value
		case "invariants":
			invariants = &m.Value
		case "crdt":
			for _, field := range m.Value.Members() {
				types[field.Name] = field.Value
			}
		default:
			spec.Extra[m.Name] = m.Value.String()
		}
	}
	d, err := s.Fabric.Promises().Declare(strong, invariants)
	s.w.check(err)
	if promises := new(schema.Promises).WithDeclaration(d); !promises.Empty() {
		spec.Extra[schema.ExtraPromises] = promises.Text()
	}
	_, err = s.Fabric.CreateCollection(s.w.Context(), spec, types)
	s.w.check(err)
}

// write commits lines of the form "COLLECTION KEY PATCH".
func (s *testRegion) write(lines ...string) error {
	var t fabric.Transaction
	for _, line := range lines {
		parts := strings.SplitN(line, " ", 3)
		t.Writes = append(t.Writes, fabric.NewWrite(fabric.UpsertPatch, parts[0], parts[1], s.w.parse(parts[2])))
	}
	_, err := s.Fabric.Commit(s.w.Context(), t)
	return err
}

// dump returns the documents of either the system's or the users' collections, in the form that write takes.
func (s *testRegion) dump(system bool) string {
	v := s.Fabric.View()
	defer func() { _ = v.Close() }()
	var lines []string
	for _, c := range v.Collections() {
		if c.System == system && c.HoldsDocuments() {
			s.w.check(v.Each(c.Name, "", false, func(d fabric.Document) bool {
				lines = append(lines, c.Name+" "+d.Key+" "+string(d.Text))
				return true
			}))
		}
	}
	return strings.Join(lines, "\n")
}

func (s *testRegion) wantDocuments(lines ...string) {
	s.w.Helper()
	if got, want := s.dump(false), strings.Join(lines, "\n"); got != want {
		s.w.Fatalf("%s has\n%s\nwant\n%s", s.name, got, want)
	}
}

func (s *testRegion) runner() *Runner {
	return &Runner{Member: s.Member, Log: slog.Default(), Cleared: s.cleared, Purge: func(ctx context.Context, e fabric.Erasure) ([]string, string, error) {
		p := e.Purge()
		err := p.Run(ctx, s.Fabric)
		return p.Done, "", err
	}}
}

// start runs each region's Runner. In place of replication, it periodically marks all writes as stable (stored at every member).
func (w *fixture) start() (stop func()) {
	ctx, cancel := context.WithCancel(w.Context())
	var group sync.WaitGroup
	names, _ := w.regionNames()
	for _, name := range names {
		s := w.regionByName(name)
		group.Go(func() { s.runner().Run(ctx) })
		group.Go(func() {
			for env.Sleep(ctx, s.Clock, 50*time.Millisecond) == nil {
				if !w.unstable.Load() {
					s.Fabric.SetStable(s.Fabric.Seen())
				}
			}
		})
	}
	return func() {
		cancel()
		group.Wait()
	}
}

func (w *fixture) move(name, to string) (string, error) {
	w.Helper()
	q := MoveRequest{Subject: name, To: to}
	for range 5 {
		p, err := w.regionByName(LinkTo(name).Region).Move(w.Context(), q)
		if q.ID = p.ID; err != nil || p.Complete {
			return p.MovedTo, err
		}
	}
	w.Fatal("the move does not end:\n", w.eu.dump(true))
	return "", nil
}

func (w *fixture) erase(name string, now bool) (receipt Receipt) {
	w.Helper()
	for i := 0; i < 5 && !receipt.Complete; i++ {
		var err error
		receipt, err = w.regionByName(LinkTo(name).Region).Erase(w.Context(), EraseRequest{Subject: name, Now: now})
		w.check(err)
		w.check(env.Sleep(w.Context(), w.eu.Clock, time.Second))
	}
	return receipt
}

var erasedName = regexp.MustCompile(`eu:ana[^2]|us:new|(eu|us):[0-9a-f]{24}`)

// wantOnlyHashes checks that neither the name of an erased subject nor pending work remains in the stores.
func (w *fixture) wantOnlyHashes() {
	w.Helper()
	for _, s := range []*testRegion{w.eu, w.us} {
		it, err := s.db.Scan([]byte{0}, []byte{0xff})
		w.check(err)
		for it.Next() {
			if text := string(it.Key()) + " " + string(it.Value()) + " "; erasedName.MatchString(text) {
				w.Errorf("the store of %s has %q", s.name, text)
			}
		}
		w.check(it.Close())
	}
	for _, unwanted := range []string{"eu:", "us:", "confirmations a:", "confirmations p:", "confirmations c:"} {
		if stored := w.eu.dump(true) + w.us.dump(true); strings.Contains(stored, unwanted) {
			w.Fatalf("%q is in\n%s", unwanted, stored)
		}
	}
}
