package pipelinerunner

import (
	"cmp"
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

func succeeds(t *testing.T) func(any, error) {
	return func(_ any, err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
}

func openSoleMember(t *testing.T, scope fabric.Scope, level uint32) *fabric.Fabric {
	return openWith(t, fabric.Config{Scope: scope, Feature: func() uint32 { return level }})
}

func openWith(t *testing.T, cfg fabric.Config) *fabric.Fabric {
	check := succeeds(t)
	cfg.Name, cfg.DB, cfg.Env, cfg.Options.Number = "shop", memory.New(memory.Options{}), env.Real(), 1
	f, err := fabric.Open(cfg)
	check(f, err)
	t.Cleanup(func() { check(f, f.Close()) })
	check(f, f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "shop", Name: "fra"}))
	return f
}

func TestOnlyOlderStateWithSharedValuesIsUntraced(t *testing.T) {
	t.Parallel()
	parent, mixed := openSoleMember(t, fabric.Scope{}, feature.Repairs), openSoleMember(t, fabric.Scope{}, feature.Repairs-1)
	succeeds(t)(parent.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "t", Type: fabric.DocumentCollection,
		Extra: map[string]string{schema.ExtraPlacement: `{"shardBy":"_key","shards":2}`}}, nil))
	const declared, join = `CREATE STREAM s (k STRING); CREATE TABLE t (_key STRING, v STRING); `, `INSERT INTO j SELECT t.v AS v FROM s JOIN t ON s.k == t._key; `
	const count = `INSERT INTO c SELECT k, count() AS n FROM s GROUP BY k`
	for text, want := range map[string]bool{
		join:        false,
		count + `;`: false,
		join + `INSERT INTO o SELECT last(v) AS v FROM j;`:    true,
		count + ` OUTPUT LAST EVERY 5 EVENTS;`:                true,
		count + `; INSERT INTO o SELECT last(k) AS k FROM c;`: true,
	} {
		older := Definition{Name: "p", Text: declared + text, Scope: Scope{input: "s", firstDeployedAt: "5", shards: hiddenShards}}
		replaced, anew, early := older, older, older
		replaced.RecordTracing(t.Context(), parent, &older)
		anew.RecordTracing(t.Context(), parent, nil)
		early.RecordTracing(t.Context(), mixed, nil)
		for name, d := range map[string]Definition{"older": older, "replaced": replaced, "anew": anew, "early": early} {
			if stored := decodeFields("p", d.Document()); stored.hasUntracedState(parent) != (want && name != "anew") {
				t.Errorf("%s: wrong for %s", text, name)
			}
		}
	}
	if d := decodeFields("p", value.Lazy(`{"placed":"s","placedSince":"5","text":"?","traced":"5"}`)); d.hasUntracedState(parent) {
		t.Error("the stored mark is not read")
	}
}

func TestMessagesOfOlderVersionsHoldAPurge(t *testing.T) {
	t.Parallel()
	const stateless, counting = `CREATE STREAM s (k STRING); INSERT INTO o SELECT k FROM s;`, `CREATE STREAM s (k STRING); INSERT INTO o SELECT k, count() AS n FROM s GROUP BY k;`
	const line, older, newer = `{"prefix":"","row":{"k":"Elm"},"sink":"o"}`, `{"selvedge-subjects":"eu:bob"}`, `{"selvedge-subjects":"eu:bob\n[]"}`
	for name, c := range map[string]struct {
		program, stream, properties, payload string
		holds, stays                         bool
	}{
		"line":      {counting, "p-log", older, line, true, true},
		"unnamed":   {counting, "p-log", `{}`, line, true, true},
		"request":   {counting, "p" + OutboxSuffix, `{}`, `{"url":"http://127.0.0.1/Elm"}`, true, true},
		"fault":     {counting, "p-faults", `{}`, `{"error":"Elm","pipeline":"p"}`, true, true},
		"newer":     {counting, "p-log", newer, line, false, true},
		"stateless": {stateless, "p-log", older, line, true, true}, // a lagging location may have written it for an earlier p
		"function":  {counting, "f-faults", `{}`, `{"error":"Elm","function":"f"}`, false, true},
		"dropped":   {counting, "q-log", older, line, false, false},
	} {
		check, ctx, hash := succeeds(t), t.Context(), region.RecordKey("eu:ana")
		parent := openSoleMember(t, fabric.Scope{}, feature.Repairs)
		f := openSoleMember(t, fabric.Scope{Region: "eu", Parent: func() *fabric.Fabric { return parent }}, feature.Repairs)
		d := Definition{Name: "p", Text: c.program, DeployedAt: 5, createdAt: "5", Scope: Scope{input: "s", firstDeployedAt: "5"}}
		check(parent.CreateCollection(ctx, fabric.CollectionSpec{Name: Collection, Type: fabric.DocumentCollection, System: true}, nil))
		check(parent.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, Collection, d.Name, d.Document())}}))
		check(f.CreateCollection(ctx, fabric.CollectionSpec{Name: fabric.SubjectsCollection, Type: fabric.DocumentCollection, System: true}, nil))
		check(f, stream.Ensure(ctx, f, c.stream, false))
		var out Output
		out.add(c.stream, &codec.Message{Properties: []byte(c.properties), Payload: []byte(c.payload), JSON: true})
		closed := fabric.NewWrite(fabric.Insert, fabric.SubjectsCollection, hash, value.Lazy(`{"state":"closed"}`))
		check(f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{closed}, Messages: out.Messages()}))
		f.SetStable(f.Seen())

		abandoned, err := AbandonedBefore(f)
		pass := fabric.Erasure{Subjects: []string{hash}, Now: true, IsUnlisted: IsUnlisted, AbandonedBefore: abandoned}.Purge()
		check(f, cmp.Or(err, pass.Run(ctx, f)))
		coll, _ := f.Collection(c.stream)
		v := f.View()
		left, err := v.Estimate(coll)
		check(v, cmp.Or(err, v.Close()))
		if strings.Contains(pass.Held[hash], c.stream+" has messages from an older version") != c.holds || len(pass.Done) == 0 != c.holds || left == 1 != c.stays {
			t.Errorf("%s: done %v, held %v, waits for %q; %d messages are left", name, pass.Done, pass.Held, pass.WaitsFor, left)
		}
	}
}

func TestUnheardMemberCountsAsOlder(t *testing.T) {
	t.Parallel()
	for _, planetLevel := range []uint32{0, feature.Repairs - 1, feature.Repairs} {
		synctest.Test(t, func(t *testing.T) {
			parent := openWith(t, fabric.Config{Feature: func() uint32 { return 0 }, System: openSoleMember(t, fabric.Scope{}, planetLevel)})
			succeeds(t)(parent, scope.EnsureDefinitions(t.Context(), parent, Collection))
			d := Definition{Name: "p", Text: "?", createdAt: "5", Scope: Scope{input: "s", firstDeployedAt: "5"}}
			d.RecordTracing(t.Context(), parent, nil)
			if want := planetLevel != feature.Repairs; HadOlder(parent) != want || d.hasUntracedState(parent) != want || d.mayHaveLostJoin(parent) != want {
				t.Errorf("with a planet at level %d: had older %t, %+v", planetLevel, HadOlder(parent), d)
			}
		})
	}
}

// openBesideLon opens a fabric whose other member is upgraded. catchUp stands for the wait for that member's log.
func openBesideLon(t *testing.T, catchUp func(context.Context, *fabric.Fabric) error) (parent *fabric.Fabric) {
	parent = openWith(t, fabric.Config{Fresh: func(ctx context.Context) ([]string, error) { return nil, catchUp(ctx, parent) }})
	succeeds(t)(parent, parent.AppendMember(t.Context(), member.Change{Kind: member.Join, Origin: 2, Name: "lon"}))
	return parent
}

func TestDeploymentIsTracedOnlyWithTheLogsOfAllMembers(t *testing.T) {
	t.Parallel()
	older := Definition{Name: "p", Text: "?", DeployedAt: 3, createdAt: "3"}
	for _, c := range []struct {
		name               string
		lags, hasOlder     bool // the log of lon
		knowsCollection    bool
		hadOlder, lostJoin bool
	}{
		{name: "an empty log"},
		{name: "a lagging log", lags: true, hadOlder: true, lostJoin: true},
		{name: "the first pipeline arrives", hasOlder: true, hadOlder: true, lostJoin: true},
		{name: "a later deployment", knowsCollection: true, hadOlder: true},
		{name: "a later deployment beside a lagging log", knowsCollection: true, lags: true, hadOlder: true, lostJoin: true},
		{name: "a pipeline of that name arrives", knowsCollection: true, hasOlder: true, hadOlder: true, lostJoin: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			check, waits := succeeds(t), 0
			parent := openBesideLon(t, func(ctx context.Context, f *fabric.Fabric) error {
				if waits++; c.lags {
					<-ctx.Done()
					return ctx.Err()
				}
				if c.hasOlder {
					check(f, reserved.Ensure(ctx, f, Collection))
					check(f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, Collection, "p", older.Document())}}))
					f.SetStable(f.Seen())
				}
				return nil
			})
			if c.knowsCollection {
				check(parent, reserved.Ensure(t.Context(), parent, Collection))
			}
			check(parent, scope.EnsureDefinitions(t.Context(), parent, Collection))
			d := Definition{Name: "p", Text: "?", createdAt: "5"}
			d.RecordTracing(t.Context(), parent, nil)
			if HadOlder(parent) != c.hadOlder || d.mayHaveLostJoin(parent) != c.lostJoin || waits != 1 {
				t.Errorf("%s: had older %t, after %d waits, %+v", c.name, HadOlder(parent), waits, d)
			}
		})
	}
}

func TestMessagesHoldUntilAllLocationsHaveTheDrop(t *testing.T) {
	t.Parallel()
	for _, lags := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			check, ctx, parent := succeeds(t), t.Context(), openSoleMember(t, fabric.Scope{}, feature.Repairs)
			write := func(op fabric.WriteOp, doc value.Value) {
				check(parent.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(op, Collection, "p", doc)}}))
			}
			check(parent, parent.AppendMember(ctx, member.Change{Kind: member.Join, Origin: 2, Name: "lon"}))
			check(parent.CreateCollection(ctx, fabric.CollectionSpec{Name: Collection, Type: fabric.DocumentCollection, System: true}, nil))
			check(parent, stream.Ensure(ctx, parent, "p-log", false))
			d := Definition{Name: "p", Text: `CREATE STREAM s (k STRING); INSERT INTO o SELECT k FROM s;`, DeployedAt: 5, createdAt: "5"}
			write(fabric.Insert, d.Document())
			write(fabric.Remove, value.Null())
			if !lags {
				time.AfterFunc(time.Second, func() { parent.SetStable(parent.Seen()) })
			}
			d.RecordTracing(ctx, parent, nil)
			write(fabric.Insert, d.Document())
			var out Output
			out.add("p-log", &codec.Message{Payload: []byte(`{"sink":"o"}`), JSON: true})
			check(parent.Commit(ctx, fabric.Transaction{Messages: out.Messages()}))
			if reason, err := olderStreamHoldup(parent); err != nil || strings.Contains(reason, "p-log") != lags {
				t.Errorf("lags %t: %q, %v", lags, reason, err)
			}
		})
	}
}
