package apply

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/roles"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// An apply of an invalid, impossible or destructive application definition fails before it changes the fabric.
func TestRefusedBeforeAnyChange(t *testing.T) {
	t.Parallel()
	const (
		duplicateSeed = `"seed":{"a":[{"_key":"x","n":1},{"_key":"y","n":1}]}`
		source        = `CREATE STREAM s (n INT); `
		copying       = `"pipelines":{"p":{"program":"` + source + `INSERT INTO o SELECT n FROM s;"}}`
		counting      = `"pipelines":{"p":{"program":"` + source + `INSERT INTO o SELECT count() AS c FROM s WINDOW TUMBLING_TIME(%d sec);"}}`
	)
	for _, c := range []struct{ before, after, want string }{
		{``, `"collections":{"a":{"indexs":[]}}`, `collections.a.indexs: unknown member`},
		{``, `"collections":{"a b":{}}`, `collections.a b: `},
		{``, `"collections":{"a":{"schema":{"type":"thing"}}}`, `collections.a.schema: `},
		{``, `"collections":{"a":{"schema":{"items":{"type":"int"}}}}`, `at /items/type: `},
		{``, `"collections":{"a":{"crdt":{"n":{"type":"sum"}}}}`, `collections.a.crdt.n: `},
		{``, `"collections":{"a":{"files":{"maxSize":-1}}}`, `collections.a.files.maxSize: `},
		{``, `"collections":{"a":{"indexes":[{"fields":["n"],"unique":true}]}}`, `collections.a.indexes.0: `},
		{``, `"collections":{"a":{"invariants":{"reference":{"b":"b"}}}}`, `which does not exist`},
		{``, `"streams":{"a":{},"c8globals.a":{}}`, `streams.a: this is the stream "c8globals.a"`},
		{``, `"materialized":{"a":{"query":"RETURN 1"}},"streams":{"a":{}}`, `materialized.a: a stream is declared`},
		{``, `"collections":{"a":{}},"streams":{"a:events":{}}`, `with events: true`},
		{``, `"graphs":{"g":{"orphanCollections":["a"]}}`, `graphs.g: the collection "a" is not declared`},
		{``, `"collections":{"a":{}},"roles":{"r":{"rows":{"a":"d.n == 1"}}}`, `roles.r.rows.a: this entry alone grants`},
		{``, `"roles":{"r":{"collections":{"a":["read"]}}}`, `roles.r.collections.a: `},
		{``, `"collections":{"costs":{}},"roles":{"r":{"rows":{"cost":"d.n == 1"}}}`, `did you mean "costs"`},
		{``, `"roles":{"r":{"workers":{"f":["run"]}}}`, `roles.r.workers.f: `},
		{``, `"roles":{"r":{"operations":{"deny":["dropColection"]}}}`, `roles.r: `},
		{``, `"collections":{"a":{}},"roles":{"r":{"memberships":{"m":{"collection":"a","where":{"u":"@user"},"select":"t"}}}}`, `index`},
		{``, `"queries":{"q":{"query":"FOR d IN a LIMIT @n RETURN d"}}`, `queries.q: `},
		{``, `"queries":{"q":{"query":"FOR v IN OUTBOUND @v GRAPH 'g' RETURN v"}}`, `queries.q: `},
		{``, `"pipelines":{"p":{"program":"SELECT"}}`, `pipelines.p: `},
		{``, strings.Replace(copying, `"program"`, `"locations":["moon"],"program"`, 1), `moon`},
		{``, `"functions":{"f":{"code":"x","stream":"s"}}`, `functions.f: `},
		{``, `"secrets":["given","absent"]`, `secrets.absent: `},
		{``, `"migrations":[{"name":"m","language":"c8ql","code":"INSERT {} INTO a"}]`, `migrations.0: `},
		{``, duplicateSeed, `seed.a: `},
		{``, `"collections":{"a":{"schema":{"required":["m"]}}},` + duplicateSeed, `seed.a.0: `},
		{``, `"collections":{"a":{"invariants":{"unique":[["n"]]}}},` + duplicateSeed, `seed.a.1: `},
		{``, `"collections":{"a":{"invariants":{"reference":{"up":"a"}}}},"seed":{"a":[{"_key":"x","up":"y"}]}`, `seed.a.0: up refers to a/y`},
		{``, `"files":{"../x":""}`, `files: `},
		{`"collections":{"a":{}}`, `"collections":{"a":{"type":"edge"}}`, `collections.a.type: type cannot be altered`},
		{`"collections":{"a":{}}`, `"materialized":{"a":{"query":"RETURN 1"}}`, `kind cannot be altered`},
		{`"collections":{"a":{}}`, `"streams":{"a":{}}`, `remove collection a`},
		{`"collections":{"a":{"strong":true}}`, `"collections":{"a":{"strong":{"home":"collection"}}}`, `collections.a.strong: `},
		{`"collections":{"a":{"invariants":{"increasing":["n"]}}}`, `"collections":{"a":{}}`, `cannot be altered`},
		{`"collections":{"a":{}},` + duplicateSeed, `"collections":{"a":{"invariants":{"unique":[["n"]]}}}`, `unique(n) is broken`},
		{`"collections":{"a":{}},` + duplicateSeed, `"collections":{"a":{"crdt":{"n":{"type":"counter","min":5}}}}`, `collections.a`},
		{`"roles":{"r":{}},"functions":{"f":{"code":"x","roles":["r"]}}`, `"functions":{"f":{"code":"x","roles":["r"]}}`, `functions.f.roles: it needs the role "r"`},
		{`"collections":{"a":{"isLocal":true}},"migrations":[{"name":"m","language":"c8ql","code":"FOR i IN 1..2 INSERT {n: 1} INTO a"}]`,
			`"collections":{"a":{"isLocal":true,"indexes":[{"fields":["n"],"unique":true}]}}`, `have the same value`},
		{`"collections":{"a":{}},` + duplicateSeed, `"collections":{"b":{},"a":{"invariants":{"reference":{"n":"b"}}}}`, `refers to the new collection`},
		{`"streams":{"o":{}},` + copying, copying, `pipelines.p: it needs`},

		{``, `"regions":{"EU":{"locations":["fra"]}}`, `regions.EU: region name`},
		{``, `"regions":{"eu":{"locations":[]}}`, `regions.eu.locations: locations is empty`},
		{``, `"regions":{"eu":{"locations":["moon"]}}`, `the fabric is at fra, and not at "moon"`},
		{``, placedA, `has no regions`},
		{``, `"collections":{"a":{"placement":{}}}`, `collections.a.placement: a placement is one of`},
		{``, regionEU + `,"streams":{"s":{"placement":{"here":["us"]}}}`, `streams.s: region not found`},
		{``, placedInEU + `,"seed":{"a":[{"_key":"k"}]}`, `seed.a.0`},
		{``, placedInEU + migrationOf(`INSERT {} INTO a INSERT {} INTO b`), `split the migration`},
		{placedInEU, regionEU + `,"collections":{"a":{}}`, `a.placement: placement cannot be altered`},
		{`"streams":{"s":{}}`, regionEU + `,"streams":{"s":{"placement":{"by":"_key"}}}`, `s.placement: placement cannot be altered`},
		{`"regions":{"eu":{"locations":["fra"],"outside":"forward"}},"streams":{"s":{"placement":{"by":"_key"}}},` + copying,
			regionEU + `,"streams":{"s":{"placement":{"by":"_key"}}},` + copying, `region eu`},
		{placedInEU, placedA, `needs this region`},

		{regionEU, ``, `remove region eu: all documents`},
		{placedInEU, placedInEU + `,"streams":{"a:events":{"retention":"2h"}}`, `older than 2h`},
		{placedInEU + `,"functions":{"f":{"code":"x","stream":"a:events"}}`, placedInEU, `wait in the regions`},
		{`"collections":{"a":{}}`, ``, `remove collection a: all its documents`},
		{`"collections":{"a":{"strong":true}}`, `"collections":{"a":{}}`, `it withdraws strong`},
		{`"collections":{"a":{"events":true}}`, `"collections":{"a":{}}`, `a:events are lost`},
		{`"collections":{"a":{"events":true}},` + duplicateSeed, `"collections":{"a":{"events":true}},"streams":{"a:events":{"retention":"1h"}}`, `older than 1h`},
		{`"collections":{"a":{}},` + duplicateSeed, `"collections":{"a":{"indexes":[{"type":"ttl","fields":["n"]}]}}`, `existing documents expire`},
		{`"streams":{"s":{"subscriptions":{"x":{}}}}`, `"streams":{"s":{}}`, `remove subscription s/x`},
		{`"secrets":["given"]`, ``, `its value is lost`},
		{fmt.Sprintf(counting, 1), fmt.Sprintf(counting, 2), `update pipeline p: the windows`},
	} {
		t.Run(c.want, func(t *testing.T) {
			w := newFixture(t)
			w.must(errorOf(w.apply(w.declare("{" + c.before + "}"))))
			before, status := w.pull(), w.status()
			_, err := w.apply(w.declare("{" + c.after + "}"))
			if text := fmt.Sprint(err); !strings.Contains(text, c.want) || !strings.Contains(text, "nothing was changed") || !equalJSON(before, w.pull()) || !equalJSON(status, w.status()) {
				t.Errorf("%s: %v", c.after, err)
			}
		})
	}
}

func TestMigrationsRunBetweenOldAndNewConstraints(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.must(errorOf(w.apply(w.declare(`{"collections":{"old":{},"a":{"invariants":{"check":["n == 1"]}}},
		"seed":{"a":[{"_key":"x","n":1},{"_key":"y","n":1}],"old":[{"_key":"x","n":2},{"_key":"y","n":3}]}}`))))
	r := w.declare(`{"collections":{"a":{"schema":{"required":["m"]},"invariants":{"unique":[["n"]]}}},"migrations":[
		{"name":"1","language":"c8ql","code":"FOR d IN old FILTER d._key > @after SORT d._key LIMIT @limit UPDATE d._key WITH {n: d.n} IN a RETURN d._key"},
		{"name":"2","language":"c8ql","code":"FOR d IN a UPDATE d WITH {m: 0} IN a"}]}`)
	r.AllowDestructive = true
	changes, err := w.apply(r, oneStepPerRequest)
	if want := "[update collection a run migration 1 run migration 2 update collection a remove collection old]"; err != nil || fmt.Sprint(slices.CompactFunc(changes, func(a, b definition.Change) bool { return a.Object == b.Object })) != want {
		t.Fatalf("%v: %v", changes, err)
	}
	w.wantUnchanged(r)
}

// An apply accepts a JSON Schema that it would refuse for a new collection ("int" is not a type), if the collection already has it.
func TestApplyAcceptsUnchangedInvalidSchema(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	const rule = `{"items":{"type":"int"}}`
	w.must(errorOf(w.service.CreateCollection(t.Context(), w.rootCall(), api.CollectionRequest{Name: "a", Schema: w.json(`{"rule":` + rule + `}`), RestoreSchema: true})))
	w.must(errorOf(w.apply(w.declare(`{"collections":{"a":{"waitForSync":true,"schema":` + rule + `}}}`))))
}

// At no step of an apply may a role see all rows of a non-empty collection that the old or the new definition restricts. The
// identity is that of a ticket, which has fewer rights than its user (Less).
func TestNoStepExposesARestrictedCollection(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	const project = `{"collections":{%q:{}},"seed":{%[1]q:[{"_key":"x"}]},"roles":{"r":{"fabric":["read"],"rows":{%[1]q:"d.public == true"}}}}`
	w.must(errorOf(w.apply(w.declare(fmt.Sprintf(project, "wages")))))
	scope := access.Scope{Fabric: w.name, Roles: []string{"r"}, Attributes: value.Object()}
	r := w.declare(fmt.Sprintf(project, "contracts"))
	r.AllowDestructive = true
	w.must(errorOf(w.apply(r, oneStepPerRequest, func(a *Application) {
		rights, err := w.access.Rights(access.Identity{Tenant: w.tenant, User: access.RootUser, Scope: scope.String(), Less: true}, w.name)
		w.must(err)
		for _, name := range []string{"wages", "contracts"} {
			if a.live.mayHoldData(name) && rights.Collection(name).SeesAll() || !rights.Collection("other").SeesAll() {
				t.Errorf("wrong rights to %s: %s", name, encode(w.pull().Roles))
			}
		}
	})))
	w.wantUnchanged(r)
}

func TestWidenedRoleDoesNotGainRemovedCollections(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.must(errorOf(w.apply(w.declare(`{"collections":{"wages":{}},"roles":{"old":{}}}`))))
	r := w.declare(`{"roles":{"old":{"fabric":["read"]},"new":{"fabric":["read"]}}}`)
	r.AllowDestructive = true
	w.must(errorOf(w.apply(r, oneStepPerRequest, func(*Application) {
		d := w.pull()
		for name, role := range d.Roles {
			if hasKey(d.Collections, "wages") && !role.Fabric.IsNull() && role.Collections["wages"].String() != "[]" {
				t.Errorf("%s can read wages", name)
			}
		}
	})))
	w.wantUnchanged(r)
}

// An apply waits until the role changes of the previous apply have been replicated to this location.
func TestApplyWaitsForRolesOfPreviousApply(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.must(errorOf(w.apply(w.declare(`{"roles":{"r":{}}}`))))
	if position, err := applylock.Load(w.fabric, rolesPositionName); err != nil || position == nil {
		t.Fatalf("the position is not stored: %v", err)
	}
	_, err := request(w, func(a *Application, ctx context.Context) (any, error) {
		lock, ctx, err := a.live.migrations().Lock(ctx, "")
		w.must(err)
		defer lock.Close()
		ahead := clock.VectorOf(clock.Row{Origin: clock.OriginOf(1, 9), Time: w.fabric.Seen().Newest() + 1<<40})
		w.must(lock.Store(ctx, rolesPositionName, []byte(ahead.String())))
		ctx, cancel := context.WithCancel(ctx)
		cancel()
		return nil, a.live.awaitRoles(ctx)
	})
	if !strings.Contains(fmt.Sprint(err), "have not reached") {
		t.Error(err)
	}
}

func TestDriftAndUnmanagedObjects(t *testing.T) {
	t.Parallel()
	w, ctx := newFixture(t), t.Context()
	r := w.declare(`{"collections":{"a":{}},"streams":{"s":{}},"functions":{"f":{"code":"x","stream":"s"}}}`)
	w.must(errorOf(w.apply(r)))
	c, verbs := w.rootCall(), functions.Of(w.service)
	w.must(errorOf(verbs.Deploy(ctx, c, functions.DeployRequest{Name: "f", Source: "y", Stream: "s"})))
	w.must(errorOf(w.service.CreateIndex(ctx, c, "a", api.IndexRequest{Type: "hash", Fields: []string{"größe"}, Deduplicate: true})))
	// A definition could declare none of these three.
	w.must(errorOf(roles.Of(w.service).SetRole(ctx, c, "implied", w.json(`{"rows":{"a":"d.n == 1"}}`))))
	w.must(errorOf(w.service.SaveQuery(ctx, c, &api.SaveRequest{Name: "broken", Text: "FOR d IN gone RETURN d"})))
	w.must(verbs.SetSecret(ctx, c, "gone", "a value of some length"))
	w.must(errorOf(verbs.Deploy(ctx, c, functions.DeployRequest{Name: "g", Source: "y", Secrets: []string{"gone"}})))
	w.must(verbs.DropSecret(ctx, c, "gone"))

	const unmanaged = "[{function g} {index a/hash(größe)} {query broken} {role implied}]"
	if s := w.status(); fmt.Sprint(s.Drift) != "[update function f]" || fmt.Sprint(s.Unmanaged) != unmanaged {
		t.Errorf("before: %s", encode(s))
	}
	w.must(errorOf(w.apply(r)))
	if s := w.status(); len(s.Drift) > 0 || fmt.Sprint(s.Unmanaged) != unmanaged {
		t.Errorf("after: %s", encode(s))
	}
	if d := w.diff(requestOf(w.pull())); fmt.Sprint(d.Adopted) != unmanaged {
		t.Errorf("adopted: %v", d.Adopted)
	}
	w.wantUnchanged(requestOf(w.pull()))
	if changes, err := w.apply(r); err != nil || len(changes) != 4 {
		t.Errorf("the adopted objects are not removed: %v, %v", changes, err)
	}
	w.must(errorOf(api.StreamsOf(w.service).Publish(ctx, c, "s", []api.StreamMessage{{Payload: []byte("1")}})))
	if _, err := w.apply(w.declare(`{"collections":{"a":{}},"streams":{"s":{}}}`)); !strings.Contains(fmt.Sprint(err), "never handled") {
		t.Errorf("dropping a backlog: %v", err)
	}
}

func TestWarningsAboutMisspellings(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	text := string(encode(w.diff(w.declare(`{"collections":{"a":{"schema":{"requried":["n"],"properties":{"item":{"anyOf":[{"minimun":1,"maximum":2}]}}}}},
		"roles":{"r":{"collections":{"a":["read"]},"rows":{"a":"d.t IN @team"},"memberships":{"teams":{"collection":"a","where":{"_key":"@user"},"select":"t"}}}}}`))))
	if strings.Count(text, "warning: ") != 3 || !regexp.MustCompile("minimum.*required.*@teams").MatchString(text) {
		t.Error(text)
	}
}

func TestStoredRecord(t *testing.T) {
	t.Parallel()
	const sample = `{"format":1,"version":"ab","contents":{"collections":{"a":{"indexes":[{"fields":["n","m"],"sparse":true}]}},"digests":{"x":"cd"}},` +
		`"managed":[{"kind":"collection","name":"a"},{"kind":"files","name":"public"},{"kind":"index","name":"a/persistent(n, m) sparse"}],"local":{"fra":[{"kind":"stream","name":"s"}]}}`
	if r, err := decodeRecord([]byte(sample)); err != nil || string(encode(r)) != sample || !maps.Equal(r.Contents.objects(), setOf(r.Managed)) {
		t.Errorf("%s: %v", encode(r), err)
	}
	if _, err := decodeRecord([]byte(`{"format":4}`)); err == nil {
		t.Error("a later format is accepted")
	}
}

// Every example in the reference page of definitions can be applied, and the page names every member of the JSON Schema.
func TestReferencePage(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	page, err := os.ReadFile("../../docs/reference/definition.md")
	w.must(err)
	for _, example := range regexp.MustCompile("(?s)```json(.*?)```").FindAllSubmatch(page, -1) {
		w := newThreeLocationFixture(t)
		r := w.declare(string(example[1]))
		w.must(errorOf(w.apply(r)))
		w.wantUnchanged(r)
	}
	for _, match := range regexp.MustCompile(`"(\w+)": \{`).FindAllStringSubmatch(string(definition.Schema()), -1) {
		if name := match[1]; !slices.Contains([]string{"properties", "additionalProperties", "items"}, name) && !bytes.Contains(page, []byte("`"+name+"`")) {
			t.Errorf("the page lacks the member %s", name)
		}
	}
}

func TestStoredPipelineWithAMistakeCanBeStopped(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	const text = "CREATE STREAM s (k STRING); CREATE STREAM o WITH (stream = 'x') AS SELECT k FROM s"
	declare := func(program string, active bool) Request {
		return w.declare(fmt.Sprintf(`{"pipelines":{"p":{"program":%q,"active":%t}}}`, program, active))
	}
	w.must(errorOf(w.apply(declare(strings.Replace(text, "'x'", "'o'", 1), true))))
	if _, err := w.apply(declare(text, true)); !strings.Contains(fmt.Sprint(err), "no effect") {
		t.Fatalf("a new text: %v", err)
	}
	d, err := pipelinerunner.Find(w.fabric, "p")
	w.must(err)
	d.Text = text
	w.must(errorOf(w.fabric.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, pipelinerunner.Collection, "p", d.Document())}})))
	if got := string(encode(w.diff(declare(text, false)))); !strings.Contains(got, "warning: the option stream of o") {
		t.Errorf("no warning: %s", got)
	}
	w.must(errorOf(w.apply(declare(text, false))))
}

func TestConflictRuleMustBeAString(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	_, err := w.apply(w.declare(`{"collections":{"a":{},"b":{"invariants":{"reference":{"f":{"collection":"a","onConflict":true}}}}}}`))
	if !strings.Contains(fmt.Sprint(err), "onConflict is true") {
		t.Error(err)
	}
}

func TestDiffNamesSecretsThatKeepTheirValue(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	r := w.declare(`{"secrets":["given"]}`)
	w.must(errorOf(w.apply(r)))
	same := w.diff(r).KeptSecrets
	r.Secrets["given"] = "another value"
	if changed := w.diff(r).KeptSecrets; len(same) > 0 || fmt.Sprint(changed) != "[given]" {
		t.Error(same, changed)
	}
}
