package fabric_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/value"
)

// compileCheck compiles check constraints of the form "a > b AND c > d".
func compileCheck(text string) (*fabric.Predicate, error) {
	p := &fabric.Predicate{}
	for _, part := range strings.Split(text, " AND ") {
		more, less, ok := strings.Cut(part, " > ")
		if !ok {
			return nil, errors.New("want a > b")
		}
		for _, name := range []string{more, less} {
			path, err := value.ParsePath(name)
			if err != nil {
				return nil, err
			}
			p.Fields = append(p.Fields, path)
		}
	}
	p.Holds = func(doc value.Value) bool {
		for i := 0; i < len(p.Fields); i += 2 {
			more, _ := doc.At(p.Fields[i])
			less, _ := doc.At(p.Fields[i+1])
			if !more.IsNull() && !less.IsNull() && value.Compare(more, less) <= 0 {
				return false
			}
		}
		return true
	}
	return p, nil
}

const intervalCheck = "end > start AND at.to > at.from"

// TestChecksSurviveMerges writes subsets of a check constraint's fields concurrently at three locations, and verifies the
// constraint after every merge.
func TestChecksSurviveMerges(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	check, err := compileCheck(intervalCheck)
	if err != nil {
		t.Fatal(err)
	}
	refused := 0
	for seed := range uint64(40) {
		p := newPlanet(t, seed, 3)
		if err := p.all[0].declare("edges", "false", `{"check":["`+intervalCheck+`"]}`); err != nil {
			t.Fatal(err)
		}
		exchange(p.all)
		rng := rand.New(rand.NewPCG(seed, 5))
		for range 150 {
			r := p.all[rng.IntN(3)]
			r.wall += int64(rng.IntN(20))
			if rng.IntN(3) == 0 {
				o := p.all[rng.IntN(3)]
				if r != o {
					r.pull(o, p.all[rng.IntN(3)].self, 1+rng.IntN(5))
				}
			} else if rng.IntN(10) == 0 {
				r.learn(p.all) // r learns which writes all replicas have
				r.upkeep()     // background maintenance
			} else if _, err := r.try(fabric.Transaction{Writes: []fabric.Write{randomIntervalWrite(rng)}}); fabric.CodeOf(err) == fabric.InvariantBroken {
				refused++
			}
			r.seal() // ends the group commit
			r.sync()
			for _, key := range []string{"k0", "k1"} {
				if text := r.text("edges", key); text != "" && !check.Holds(parse(t, text)) {
					t.Fatalf("seed %d: %s shows %s", seed, r.name, text)
				}
			}
		}
		exchange(p.all)
		if a, b := p.all[0].digest(wallBase), p.all[1].digest(wallBase); a.Hash != b.Hash {
			t.Fatalf("seed %d: digests differ", seed)
		}
	}
	if refused == 0 {
		t.Error("no write was refused")
	}
}

// randomIntervalWrite returns a random write of fields inside and outside intervalCheck.
func randomIntervalWrite(rng *rand.Rand) fabric.Write {
	members := []value.Member{{Name: "_from", Value: value.String("docs/a")}, {Name: "_to", Value: value.String("docs/b")}}
	add := func(to []value.Member, names ...string) []value.Member {
		for _, name := range names {
			if rng.IntN(2) == 0 {
				to = append(to, value.Member{Name: name, Value: value.Int(int64(rng.IntN(9)))})
			}
		}
		return to
	}
	members = add(members, "end", "start", "other")
	if rng.IntN(2) == 0 {
		members = append(members, value.Member{Name: "at", Value: value.Object(add(nil, "to", "from", "by")...)})
	}
	op := [...]fabric.WriteOp{fabric.Insert, fabric.Update, fabric.Update, fabric.Update, fabric.Replace, fabric.Remove, fabric.Upsert, fabric.UpsertPatch}[rng.IntN(8)]
	w := fabric.NewWrite(op, "edges", fmt.Sprint("k", rng.IntN(2)), value.Object(members...))
	w.KeepNull, w.MergeObjects = rng.IntN(2) == 0, rng.IntN(2) == 0
	return w
}

// TestViolatedConstraintsStayPending declares constraints, which the code calls promises, that existing documents violate. Each
// stays pending until its violations are corrected, and then becomes active, which means that it is guaranteed to hold.
func TestViolatedConstraintsStayPending(t *testing.T) {
	t.Parallel()
	p := newPlanet(t, 3, 2)
	a, b := p.all[0], p.all[1]
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: 2}, nil))
	exchange(p.all)
	for key, text := range map[string]string{"bad": `{"end":1,"start":2}`, "twin": `{"email":"x"}`, "other": `{"email":"x"}`, "none": `{}`, "void": `{}`} {
		b.must(fabric.NewWrite(fabric.Insert, "c", key, parse(t, text)))
	}
	if err := a.declare("c", "false", `{"check":["end > start","to > from"],"unique":[["email"]]}`); err != nil {
		t.Fatal(err)
	}
	replicateAndActivate := func() {
		for range 3 {
			exchange(p.all)
			a.learn(p.all)
			a.upkeep() // fills the index of the unique key
			b.upkeep()
			a.activate()
		}
	}
	for _, step := range []struct {
		key, text string
		active    int
		broken    int64
	}{{"none", `{"a":1}`, 1, 2}, {"bad", `{"end":3}`, 2, 1}, {"twin", `{"email":null}`, 3, 0}} {
		b.must(fabric.NewWrite(fabric.Update, "c", step.key, parse(t, step.text)))
		replicateAndActivate()
		if active, broken := b.promiseStates("c"); len(active) != step.active || broken != step.broken {
			t.Errorf("after a write of %s: active are %v, broken by %d", step.key, active, broken)
		}
	}
}
