package fabric_test

import (
	"bytes"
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
		}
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
