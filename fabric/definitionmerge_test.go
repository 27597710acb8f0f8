package fabric_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/value"
)

func (r *replica) currentSchema() *schema.Schema {
	v := r.core.NewView(r.wall)
	defer func() { _ = v.Close() }()
	return v.Ground().Schema
}

func (r *replica) definitionOf(name string) *fabric.Collection {
	r.t.Helper()
	c, ok := r.currentSchema().Collection(name)
	if !ok {
		r.t.Fatalf("%s has no %s", r.name, name)
	}
	return c
}

func (r *replica) mustDeclare(collection, strong, invariants string) {
	r.t.Helper()
	if err := r.declare(collection, strong, invariants); err != nil {
		r.t.Fatalf("%s: %v", r.name, err)
	}
}

// healAndActivate delivers everything, and runs enough rounds to activate all promises that can hold.
func healAndActivate(all []*replica) {
	for range 4 {
		exchange(all)
		for _, r := range all {
			r.learn(all)
			r.upkeep()
			r.activate()
		}
	}
	exchange(all)
}

// newUserReplicas returns three replicas with the empty collections users and teams.
func newUserReplicas(t *testing.T, seed uint64) *planet {
	p := newPlanet(t, seed, 3)
	p.all[0].mustSchema(collectionOf("users"))
	p.all[0].mustSchema(collectionOf("teams"))
	exchange(p.all)
	return p
}

func wantActivePromises(t *testing.T, all []*replica, collection string, want ...string) {
	t.Helper()
	for _, r := range all {
		active, _ := r.promiseStates(collection)
		if slices.Sort(active); !slices.Equal(active, want) {
			t.Fatalf("%s: active are %q, want %q", r.name, active, want)
		}
		if got, first := r.definitionOf(collection).Promises.Text(), all[0].definitionOf(collection).Promises.Text(); got != first {
			t.Fatalf("%s has %s, and %s has %s", r.name, got, all[0].name, first)
		}
	}
}

func TestConcurrentPromisesAllHold(t *testing.T) {
	t.Parallel()
	const unique, check = `{"unique":[["email"]]}`, `{"check":["age > least"]}`
	for name, c := range map[string]struct {
		before, fra, tok string
		want             []string
	}{
		"two kinds":       {`{}`, unique, check, []string{"check(age > least)", "unique(email)"}},
		"two checks":      {`{}`, `{"check":["a > b"]}`, check, []string{"check(a > b)", "check(age > least)"}},
		"two unique keys": {`{}`, unique, `{"unique":[["nick"]]}`, []string{"unique(email)", "unique(nick)"}},
		"the same key":    {`{}`, unique, unique, []string{"unique(email)"}},
		"a withdrawal":    {check, unique, `null`, []string{"unique(email)"}},
		"two withdrawals": {`{"check":["a > b"],"unique":[["email"]]}`, `{"check":null}`, `{"unique":null}`, nil},
		"one index name":  {`{}`, `{"reference":{"a.b":"teams"}}`, `{"reference":{"a_b":"teams"}}`, []string{"reference(a.b)", "reference(a_b)"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for later := range 2 {
				all := newUserReplicas(t, 1).all
				all[2].mustDeclare("users", "false", c.before)
				healAndActivate(all)
				all[later].wall += 100
				all[0].mustDeclare("users", "false", c.fra)
				all[1].mustDeclare("users", "false", c.tok)
				healAndActivate(all)
				wantActivePromises(t, all, "users", c.want...)
			}
		})
	}
}

func TestMergedPromisesAreEnforced(t *testing.T) {
	t.Parallel()
	all := newUserReplicas(t, 1).all
	fra, tok := all[0], all[1]
	fra.mustDeclare("users", "false", `{"unique":[["email"]]}`)
	fra.must(put(t, "users", "ana", `{"email":"a"}`))
	tok.wall += 100
	tok.mustDeclare("users", "false", `{"check":["age > least"]}`)
	exchange(all)
	deciders := 0
	for _, r := range all {
		r.upkeep()
		r.expectRefusal(fabric.UniqueViolated, "ana", put(t, "users", "bob", `{"email":"a"}`))
		r.expectRefusal(fabric.InvariantBroken, "age", put(t, "users", "bob", `{"age":-1,"least":0}`))
		p, err := r.core.Prepare(fabric.Transaction{Writes: []fabric.Write{put(t, "users", "bob", `{"email":"b"}`)}}, r.wall)
		if err == nil && !p.Lacks() {
			deciders++
		}
	}
	if deciders != 1 {
		t.Errorf("%d locations decide on a new value, want one", deciders)
	}
}

func TestConcurrentCreationsKeepTheirPromises(t *testing.T) {
	t.Parallel()
	all := newPlanet(t, 1, 3).all
	for i, p := range []schema.Promises{{Unique: [][]string{{"email"}}}, {Increasing: []string{"level"}}, {}} {
		spec := fabric.CollectionSpec{Name: "users", Type: fabric.DocumentCollection, AllowAsync: p.Empty()}
		if p.Owner = all[i].self; !p.Empty() {
			spec.Extra = map[string]string{schema.ExtraPromises: p.Text()}
		}
		all[i].wall += int64(100 * i)
		all[i].mustSchema(fabric.CreateCollection(spec, nil))
	}
	healAndActivate(all)
	wantActivePromises(t, all, "users", "increasing(level)", "unique(email)")
	if c := all[2].definitionOf("users"); c.AllowAsync || !c.WaitForSync {
		t.Errorf("allowAsync is %v and waitForSync %v beside a unique key", c.AllowAsync, c.WaitForSync)
	}
}

func TestConcurrentStreamSettingsBothApply(t *testing.T) {
	t.Parallel()
	for later := range 2 {
		for _, retention := range []time.Duration{time.Hour, 1000 * time.Hour} {
			all := newPlanet(t, 1, 2).all
			all[0].mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "s", Type: 2, Stream: &fabric.StreamSpec{}}, nil))
			exchange(all)
			all[later].wall += 100
			all[0].mustSchema(fabric.SetStream("s", fabric.StreamChange{Retention: &retention}, all[0].wall))
			all[1].mustSchema(fabric.SetStream("s", fabric.StreamChange{Compact: new(true)}, all[1].wall))
			exchange(all)
			merged := *all[0].definitionOf("s").Stream
			deletedUpTo := all[1].wall - min(retention, schema.DefaultRetention).Milliseconds()
			if merged.Retention != retention || merged.Compact < deletedUpTo || merged != *all[1].definitionOf("s").Stream {
				t.Fatalf("%+v and %+v, want a retention of %s and compaction", merged, all[1].definitionOf("s").Stream, retention)
			}
			all[0].mustSchema(fabric.SetStream("s", fabric.StreamChange{Retention: new(time.Minute)}, all[0].wall))
			if got := all[0].definitionOf("s").Stream; got.Retention != time.Minute || got.Compact != merged.Compact {
				t.Errorf("a later change gives %+v after %+v", got, merged)
			}
		}
	}
}

// togglePromise declares one of seven compatible promises on users, or withdraws it if this replica has it.
func (r *replica) togglePromise(which int) (name string, declared bool) {
	p := r.definitionOf("users").Promises
	before := p.Names()
	field, strong := fmt.Sprint("f", which), p.Strong()
	switch which {
	case 0, 1:
		name, p.Unique = schema.NameOf(schema.Unique, field), toggled(p.Unique, []string{field}, slices.Equal)
	case 2, 3:
		name, p.Check = schema.NameOf(schema.Check, field+" > g"), toggled(p.Check, field+" > g", func(a, b string) bool { return a == b })
	case 4, 5:
		reference := schema.Reference{Field: []string{"a.b", "c"}[which-4], Collection: "teams"}
		name, p.Reference = schema.NameOf(schema.ReferenceKind, reference.Field), toggled(p.Reference, reference, schema.Reference.Same)
	default:
		name, strong = schema.StrongName, !strong
	}
	invariants := value.MergePatch(parse(r.t, `{"unique":[],"check":[],"reference":{}}`), p.Invariants(), false, true)
	r.mustDeclare("users", fmt.Sprint(strong), string(value.AppendJSON(nil, invariants)))
	return name, !slices.Contains(before, name)
}

func toggled[T any](list []T, item T, same func(a, b T) bool) []T {
	rest := slices.DeleteFunc(slices.Clone(list), func(other T) bool { return same(item, other) })
	if len(rest) == len(list) {
		return append(rest, item)
	}
	return rest
}

// Whatever the order of delivery, the last change of each promise decides, also after restarts and in a snapshot.
func TestRandomDeclarationsConverge(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testsize.Of(25, 400)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			p := newUserReplicas(t, seed)
			want := map[string]bool{}
			for range 60 {
				for _, r := range p.all {
					r.wall += 10
				}
				r, other := p.all[p.rng.IntN(3)], p.all[p.rng.IntN(3)]
				switch n := p.rng.IntN(10); {
				case n < 4:
					name, declared := r.togglePromise(p.rng.IntN(7))
					want[name] = declared
				case n < 8 && r != other:
					r.pull(other, other.self, 1+p.rng.IntN(3))
				case n == 8:
					r.crash()
					for _, each := range p.all {
						each.wall += 60_000 // the stamps of a restarted replica begin at its ceiling
					}
				default:
					r.learn(p.all)
					r.upkeep()
					r.activate()
				}
			}
			healAndActivate(p.all)
			joiner := newReplica(t, "joiner", seed)
			p.all[0].join(joiner)
			joiner.upkeep()
			maps.DeleteFunc(want, func(_ string, declared bool) bool { return !declared })
			wantActivePromises(t, append(p.all, joiner), "users", slices.Sorted(maps.Keys(want))...)
		})
	}
}
