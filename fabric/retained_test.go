package fabric_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

func TestTheLaterRetainedMessageWinsEachOfItsFields(t *testing.T) {
	t.Parallel()
	for _, invariants := range []string{
		"",
		`{"check":["a > b"]}`,
		`{"check":["value.limit > value.watts"]}`,
		`{"check":["value.watts > floor.watts"]}`,
	} {
		t.Run(invariants, func(t *testing.T) { checkLaterRetainedMessageWins(t, invariants, nil) })
	}
	for _, rule := range []string{"counter", "max"} { // as earlier versions have accepted them
		t.Run(rule, func(t *testing.T) {
			checkLaterRetainedMessageWins(t, "", map[string]value.Value{"value.watts": parse(t, `{"type":"`+rule+`"}`)})
		})
	}
}

func TestMergeRuleInsideARetainedMessageIsRefused(t *testing.T) {
	t.Parallel()
	const name = "s-retained"
	a := newReplica(t, "a", 1)
	a.found()
	counter := func(field string) map[string]value.Value {
		return map[string]value.Value{field: parse(t, `{"type":"counter"}`)}
	}
	a.mustSchema(fabric.CreateCollection(fabric.RetainedSpec(name, false), counter("value.old")))
	for field, refused := range map[string]bool{"value.watts": true, "value.old": false, "views": false} {
		err := a.schema(fabric.SetProperties(name, fabric.Properties{CRDT: counter(field)}))
		if (fabric.CodeOf(err) == fabric.BadArgument) != refused {
			t.Errorf("a rule for %s gives %v", field, err)
		}
	}
	if err := a.declare(name, "false", `{"increasing":["value.meter.total"]}`); fabric.CodeOf(err) != fabric.BadArgument {
		t.Errorf("an increasing field gives %v", err)
	}
}

func checkLaterRetainedMessageWins(t *testing.T, invariants string, rules map[string]value.Value) {
	const name, later = "s-retained", `{"key":"k","value":{"on":false,"watts":1}}`
	a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
	all := []*replica{a, b}
	a.found()
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Extra: map[string]string{fabric.RetainsOption: "true"}}, rules))
	if invariants != "" {
		noError(t, a.declare(name, "false", invariants))
	}
	a.join(b)
	a.must(write(t, fabric.Upsert, name, "old", `{"key":"k","value":{"on":false,"watts":0}}`))
	agree(all)
	for _, key := range []string{"old", "new"} {
		a.must(write(t, fabric.Upsert, name, key, `{"key":"k","message":"AA==","payload":"AA==","properties":{"p":"q"},"value":{"alarm":{"smoke":true},"limit":9,"on":true,"watts":7}}`))
		b.wall = max(a.wall, b.wall) + 100
		b.must(write(t, fabric.Upsert, name, key, later))
		agree(all)
		for _, r := range all {
			if got := r.text(name, key); got != later {
				t.Errorf("%s has %s under %s", r.name, got, key)
			}
			if mixed := r.lostFor(name, "mixed"); len(mixed) > 0 {
				t.Errorf("%s reports %v", r.name, mixed)
			}
		}
	}
}

func TestRetainedMessagesThatMergeByMemberAreReported(t *testing.T) {
	t.Parallel()
	const name = "s-retained"
	for cause, c := range map[string]struct{ rule, want string }{
		"older version":   {"", `{"alarm":true,"n":2,"state":"shut"}`},
		"bounded counter": {`{"type":"counter","min":0}`, `{"alarm":true,"n":3,"state":"shut"}`}, // as earlier versions have accepted it
	} {
		t.Run(cause, func(t *testing.T) {
			a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
			all, rules := []*replica{a, b}, map[string]value.Value{}
			if c.rule != "" {
				rules["value.n"] = parse(t, c.rule)
			}
			a.mixed, b.mixed = c.rule == "", c.rule == ""
			a.open()
			a.found()
			a.mustSchema(fabric.CreateCollection(fabric.RetainedSpec(name, false), rules))
			a.join(b)
			a.must(put(t, name, "old", `{"value":{"n":0,"state":"open"}}`))
			agree(all)
			a.must(write(t, fabric.Update, name, "old", `{"note":"a"}`))
			b.must(put(t, name, "old", `{"value":{"n":0,"state":"ajar"}}`)) // no other message is concurrent with it
			agree(all)
			for _, key := range []string{"new", "old"} {
				a.must(put(t, name, key, `{"value":{"alarm":true,"n":1,"state":"jammed"}}`))
				b.wall = max(a.wall, b.wall) + 100
				b.must(put(t, name, key, `{"value":{"n":2,"state":"shut"}}`))
				agree(all)
			}
			for i, own := range []string{`{"alarm":true,"n":1,"state":"jammed"} of 1 to 2`, `{"n":2,"state":"shut"} of 2 to 1`} {
				r := all[i]
				if got := r.text(name, "new"); got != `{"value":`+c.want+`}` {
					t.Errorf("%s has %s", r.name, got)
				}
				if got := r.lostFor(name, "mixed"); !slices.Equal(got, []string{"new.value=" + own, "old.value=" + own}) {
					t.Errorf("%s reports %v", r.name, got)
				}
			}
		})
	}
}

func TestRetainedObjectsAreAssignedWholeOnceAllAreUpgraded(t *testing.T) {
	t.Parallel()
	for level, needs := range map[uint32]bool{feature.Repairs - 1: false, feature.Repairs: true} {
		cfg := configOf(1)
		cfg.Feature = func() uint32 { return level }
		f := openRunning(t, memory.New(memory.Options{}), cfg)
		_, err := f.CreateCollection(t.Context(), fabric.RetainedSpec("s-retained", false), nil)
		noError(t, err)
		commit(t, f, write(t, fabric.Upsert, "s-retained", "k", `{"key":"k","value":{"on":true}}`))
		data, _, err := f.Core().ReadLog(1, 0, 1<<20)
		noError(t, err)
		if assigned := !bytes.Contains(data, []byte(`"value":{`)); assigned != needs {
			t.Errorf("at the level %d the object is assigned whole: %v", level, assigned)
		}
	}
}
