package pipelinerunner

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/gather"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

func TestUntrackedValuesAreAttributedByTheInput(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	f, err := fabric.Open(fabric.Config{Name: "eu", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	check(err)
	defer func() { check(f.Close()) }()
	check(f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "eu", Name: "fra"}))
	check(stream.Ensure(t.Context(), f, "visits", false))
	var out Output
	for key, payload := range map[string]string{"eu:ana:1": `{"city":"Oslo","mails":["a@x"]}`, "eu:bob": `{"city":"Oslo"}`, "eu": `{"phone":"555","who":"eu:ana"}`} {
		out.add("visits", &codec.Message{Key: []byte(key), Payload: []byte(payload), JSON: true})
	}
	_, err = f.Commit(t.Context(), fabric.Transaction{Messages: out.Messages()})
	check(err)
	v := f.View()
	defer closeView(v)
	subjects := &regionSubjects{scope: fabric.Scope{Region: "eu"}, view: v, erased: map[string]bool{"eu:ana": true}}
	othersHave := new(inputEvidence).ofOthers(subjects, "visits")
	for text, want := range map[string]bool{"a@x": false, "555": false, "Oslo": true, "A@X": false} {
		if got := othersHave(value.String(text)); got != want {
			t.Errorf("%s: got %t", text, got)
		}
	}
	check(subjects.err)
}

func TestGathererKnowsSubjectsOfDroppedRegion(t *testing.T) {
	t.Parallel()
	p := Processor{gatherer: gather.NewReader(gather.Config{Shards: []string{"eu"}}, []fabric.InputPosition{{StreamID: "eu"}, {StreamID: "us"}})}
	subjects := regionSubjects{scope: fabric.Scope{Region: "eu"}, gathered: p.gatheredSources()}
	for key, want := range map[string]string{"us:ana:1": region.Alias("eu", region.RecordKey("us:ana")), "uk:ana": ""} {
		if got := subjects.Of(key); got != want {
			t.Errorf("%s has the subject %q, want %q", key, got, want)
		}
	}
}

// The feature level of a region is unknown for a moment after a member has joined. An erasure could not find a row without its subject.
func TestRowsHaveSubjectsBeforeAllMembersAreHeard(t *testing.T) {
	t.Parallel()
	f, err := fabric.Open(fabric.Config{Name: "shop.eu", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1},
		Scope: fabric.Scope{Region: "eu"}, Feature: func() uint32 { return 0 }})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	v := f.View()
	defer closeView(v)
	d := Definition{Name: "p", Text: `CREATE STREAM visits (email STRING); INSERT INTO mails SELECT email FROM visits;`}
	p := Processor{program: newProgram(t, &d), cursor: &Cursor{Self: 1}, tables: f.Streams().Tables()}
	if err := p.open(v); err != nil {
		t.Fatal(err)
	}
	visit := flow.Event{At: 1, Key: []byte("eu:ana"), Payload: []byte(`{"email":"a@x"}`)}
	result := p.run.Do(&flow.Step{Now: 1, Events: []flow.Event{visit}, Subjects: newRegionSubjects(f.Scope, v)})
	if len(result.Rows) != 1 {
		t.Fatalf("the result is %+v", result)
	}
	if got := result.Rows[0].Subjects(newRegionSubjects(f.Scope, v), 1); !slices.Equal(got, []string{"eu:ana"}) {
		t.Errorf("the row has the subjects %q", got)
	}
}

func TestOnlyStateAfterAJoinHoldsItsValues(t *testing.T) {
	t.Parallel()
	const declared, join = `CREATE STREAM s (k STRING); CREATE TABLE t (_key STRING, v STRING); `, `INSERT INTO j SELECT t.v AS v FROM s JOIN t ON s.k == t._key; `
	for text, want := range map[string]bool{
		join: false,
		join + `INSERT INTO o SELECT count() AS n FROM s;`:                                                false,
		join + `INSERT INTO o SELECT last(v) AS v FROM j;`:                                                true,
		join + `INSERT INTO c SELECT v FROM j; INSERT INTO o SELECT v FROM c OUTPUT LAST EVERY 5 EVENTS;`: true,
		join + `INSERT INTO o SELECT a.v AS v FROM EVERY a=j -> b=s WITHIN 5 sec;`:                        true,
		`INSERT INTO o SELECT t.v AS v, count() AS n FROM s JOIN t ON s.k == t._key GROUP BY t.v;`:        true,
	} {
		plan, err := Compile(declared + text)
		if err != nil {
			t.Fatal(err)
		}
		if got := storesJoined(plan.Program, "t"); got != want {
			t.Errorf("%s: got %t", text, got)
		}
	}
}

func TestFormatOfShardJoins(t *testing.T) {
	t.Parallel()
	var j ShardJoin
	err := json.Unmarshal([]byte(`{"pipeline":"p","created":5,"shards":4,"readers":["s1of2"]}`), &j)
	if err != nil || !reflect.DeepEqual(j, ShardJoin{Pipeline: "p", CreatedMs: 5, Shards: 4, Readers: []string{"s1of2"}}) {
		t.Errorf("%+v, %v", j, err)
	}
	if err := json.Unmarshal([]byte(`{"pipeline":"p","created":5,"shards":4,"stateless":true}`), &j); err != nil || !j.Stateless {
		t.Errorf("%+v, %v", j, err)
	}
}
