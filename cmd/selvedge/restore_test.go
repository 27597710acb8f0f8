package main

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

func TestRestoreOneCollection(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		l := atFra(testplanet.New(t, "fra"))
		states := map[string]string{}
		for _, kind := range []string{"declared", "series", "tree", "local", "empty"} {
			l.createFixture(t, kind, kind)
			states[kind] = l.dumpCollection(t, kind)
		}
		folder := filepath.Join(t.TempDir(), "backup")
		l.command(t, "backup", folder).want(t, exitDone)
		restore := func(args ...string) result {
			return l.command(t, append([]string{"restore", folder, "--collection"}, args...)...)
		}
		wantState := func(name, want string) {
			t.Helper()
			if got := l.dumpCollection(t, name); got != want {
				t.Errorf("%s: got\n%s\nwant\n%s", name, got, want)
			}
		}
		restore("declared").want(t, exitFailed, "exists", "--replace")
		restore("unknown", "--as", "declared", "--replace").want(t, exitFailed, "the backup has no collection unknown")
		l.send(t, `PATCH /document/declared/k {"email":"damaged","stock":3}`)
		restore("declared", "--overwrite").want(t, exitDone)
		wantState("declared", states["declared"])
		restore("series", "--overwrite").want(t, exitFailed, "duplicate")
		restore("tree", "--as", "copy").want(t, exitDone)
		wantState("copy", strings.ReplaceAll(states["tree"], `"tree"`, `"copy"`))
		l.send(t, `POST /document/tree {"_key":"later"}`)
		for kind, want := range states {
			restore(kind, "--replace").want(t, exitDone)
			wantState(kind, want)
		}
	})
}

// A restore also restores seals, which close an increasing field to further writes.
func TestRestoreBringsSealsBack(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		l := atFra(testplanet.New(t, "fra"))
		l.send(t, `POST /collection {"name":"lots","invariants":{"increasing":["top.bid","views"]}}`,
			`POST /document/lots [{"_key":"sold","top":{"by":"<ana>","bid":5}},{"_key":"open","top":{"bid":5}},{"_key":"unsold"}]`,
			`PUT /document/lots/sold/seal {"field":"top.bid"}`, `PUT /document/lots/unsold/seal {"field":"top.bid"}`)
		folder := filepath.Join(t.TempDir(), "backup")
		l.command(t, "backup", folder).want(t, exitDone)
		restore := func(args ...string) result {
			return l.command(t, append([]string{"restore", folder, "--collection", "lots", "--as", "copy"}, args...)...)
		}
		bid := func(key string) result { return l.command(t, "put", "copy/"+key, `{"top":{"bid":9}}`) }

		// An interrupted restore has left a document without its seal, and a late bid has changed it.
		l.send(t, `POST /collection {"name":"copy","invariants":{"increasing":["top.bid","views"]}}`, `POST /document/copy {"_key":"sold","top":{"bid":6}}`)
		restore().want(t, exitFailed, "interrupted", "--replace")
		restore("--overwrite").want(t, exitFailed, "incomplete")
		if r := restore("--overwrite", "--on-error", "skip"); !strings.Contains(r.err, `in "sold" is not restored`) {
			t.Errorf("no warning: %s", r.err)
		}
		bid("sold").want(t, exitDone)

		for _, flag := range []string{"--replace", "--overwrite"} {
			restore(flag).want(t, exitDone, "imported 3")
			bid("sold").want(t, exitFailed, "sealed")
			bid("unsold").want(t, exitFailed, "sealed")
		}
		bid("open").want(t, exitDone)
		l.send(t, `PATCH /document/copy/sold {"views":1}`)
	})
}

// A restore of a region skips the data subjects that were erased or moved away after the backup.
func TestRegionRestoreOmitsErasedAndMovedSubjects(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		l := atFra(testplanet.New(t, "fra"))
		l.send(t, `POST /regions {"name":"eu","locations":["fra"]}`, `POST /regions {"name":"us","locations":["fra"]}`,
			`POST /collection {"name":"global"}`, `POST /collection {"name":"people","placement":{"by":"_key"}}`,
			`POST /document/people [{"_key":"eu:erased"},{"_key":"eu:moved"},{"_key":"eu:kept"},{"_key":"us:other"}]`)
		folder := filepath.Join(t.TempDir(), "backup")
		l.command(t, "backup", folder).want(t, exitDone)
		l.command(t, "erase", "eu:erased").want(t, exitDone)
		l.command(t, "move", "eu:moved", "--to", "us").want(t, exitDone)
		restore := func(args string) result {
			return l.command(t, append([]string{"restore", folder, "--collection", "people"}, strings.Fields(args)...)...)
		}
		restore("--overwrite").want(t, exitFailed, "--data-region")
		restore("--atomic --replace").want(t, exitFailed, "no commit spans", "leave --atomic out")
		restore("--atomic --data-region eu").want(t, exitUsage, "no commit spans", "leave --atomic out")
		restore("--data-region eu --replace").want(t, exitUsage, "all regions")
		restore("--data-region eu --as global --overwrite --rows-only").want(t, exitFailed, "not a placed collection")
		restore("--data-region eu --as copy --rows-only").want(t, exitFailed, "not a placed collection")
		r := restore("--data-region eu --as copy")
		if r.want(t, exitDone, "imported 1, skipped 0"); !strings.Contains(r.err, "left out: 2") {
			t.Errorf("the subjects are not counted: %s", r.err)
		}
		l.send(t, `GET /document/copy/eu:kept`)
	})
}

func TestRestoreIntoOtherShards(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		l := atFra(testplanet.New(t, "fra"))
		l.send(t, `POST /collection {"name":"small","placement":{"shardBy":"team","shards":2}}`, `POST /collection {"name":"large","placement":{"shardBy":"_key","shards":3}}`,
			`POST /document/small [{"_key":"a","team":1},{"_key":"b","team":2},{"_key":"c","team":3},{"_key":"d","team":4}]`, `PUT /database/edition {"edition":2}`)
		folder := filepath.Join(t.TempDir(), "backup")
		l.command(t, "backup", folder).want(t, exitDone)
		for _, shard := range []string{"s1of2", "s2of2"} {
			restore := []string{"restore", folder, "--collection", "small", "--data-region", shard, "--overwrite", "--as"}
			l.command(t, append(restore, "large", "--rows-only")...).want(t, exitDone)
			l.command(t, append(restore, "copy")...).want(t, exitDone) // it takes any key, as its original
		}
		for _, key := range []string{"a", "b", "c", "d"} {
			l.send(t, "GET /document/large/"+key, "GET /document/copy/"+key)
		}
	})
}

func TestRestoreEndsReferencesToSubjectsErasedElsewhere(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		l := atFra(testplanet.New(t, "fra"))
		const refers, placed = `"invariants":{"reference":{"to.person":"people"}}`, `"placement":{"by":"_key"}`
		const rows = ` [{"_key":"us:a","to":{"n":1,"person":"people/eu:erased"}},{"_key":"us:b","to":{"person":"eu:kept"}}]`
		l.send(t, `POST /regions {"name":"eu","locations":["fra"],"outside":"forward"}`, `POST /regions {"name":"us","locations":["fra"]}`,
			`POST /collection {"name":"people",`+placed+`}`, `POST /document/people [{"_key":"eu:erased"},{"_key":"eu:kept"}]`,
			`POST /collection {"name":"letters",`+refers+`,`+placed+`}`, `POST /document/letters`+rows,
			`POST /collection {"name":"notes",`+refers+`}`, `POST /document/notes`+rows,
			`POST /collection {"name":"bills","invariants":{"reference":{"payer":"people"}},"schema":{"rule":{"properties":{"payer":{"type":"string"}}}},`+placed+`}`,
			`POST /document/bills {"_key":"us:a","payer":"eu:erased"}`)
		folder, list := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "erasures.jsonl")
		l.command(t, "backup", folder).want(t, exitDone)
		l.send(t, `DELETE /document/bills/us:a`)
		l.command(t, "erase", "eu:erased").want(t, exitDone)
		for name, flags := range map[string][]string{"letters": {"--data-region", "us"}, "notes": nil} {
			l.command(t, append([]string{"restore", folder, "--collection", name, "--as", name + "2"}, flags...)...).want(t, exitDone, "imported 2, skipped 0")
			l.command(t, "export", name+"2").want(t, exitDone, `{"n":1,"person":null}`, `"eu:kept"`)
		}

		if err := os.WriteFile(list, []byte(l.command(t, "erasures").out), 0o600); err != nil {
			t.Fatal(err)
		}
		l.command(t, "restore", folder, "--collection", "notes", "--as", "notes3", "--erasures", list).want(t, exitDone, "imported 2")
		r := runWith(t, "", nil, "restore", folder, "--data", filepath.Join(t.TempDir(), "data"), "--erasures", list)
		if r.want(t, exitDone); !strings.Contains(r.err, "were ended: 1") || !strings.Contains(r.err, "set to null: 1") {
			t.Errorf("the restore of the folder reports %s", r.err)
		}
	})
}

func TestRestoreUsesTheListOfARegionThatIsDown(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"error":true}`, http.StatusInternalServerError)
	}))
	defer server.Close()
	cluster, err := client.New(client.Config{URL: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	var warnings strings.Builder
	eu := node.RegionName{Region: "eu"}
	if _, err := referencedErasures(t.Context(), &warnings, cluster, eu, nil); !errors.As(err, new(*advisedError)) {
		t.Errorf("without a list: %v", err)
	}
	hashes, err := referencedErasures(t.Context(), &warnings, cluster, eu, map[node.RegionName][]string{eu: {"hash"}})
	if err != nil || len(hashes) != 1 || !strings.Contains(warnings.String(), "region eu does not answer") {
		t.Errorf("with a list: %v, %v, %q", hashes, err, warnings.String())
	}
}

func TestRestoreReadsTheCallersTenant(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		l := atFra(testplanet.New(t, "fra"))
		l.send(t, `POST /tenant {"email":"kim@acme.example","passwd":"a long enough password"}`, `POST /collection {"name":"c"}`, `POST /document/c {"_key":"of-the-operator"}`)
		kim := func(args ...string) result {
			return runWith(t, "", []string{"SELVEDGE_URL=" + l.url, "SELVEDGE_USER=kim@acme.example", "SELVEDGE_PASSWORD=a long enough password"}, args...)
		}
		testplanet.Await(t, "the tenant's fabric", func() bool { return kim("collection", "create", "c").code == exitDone })
		kim("put", "c/of-kim", "{}").want(t, exitDone)
		folder := filepath.Join(t.TempDir(), "backup")
		l.command(t, "backup", folder).want(t, exitDone)
		restored := kim("restore", folder, "--collection", "c", "--as", "d", "--output", "json")
		if restored.want(t, exitDone); !json.Valid([]byte(restored.out)) {
			t.Errorf("not JSON: %s", restored.out)
		}
		kim("export", "d").wantOut(t, `{"_key":"of-kim"}`+"\n")
		operator, _, _ := strings.Cut(testKey, ".")
		kim("restore", folder, "--collection", "c", "--replace", "--tenant", operator).want(t, exitFailed, "not to "+operator)
		kim("export", "c").wantOut(t, `{"_key":"of-kim"}`+"\n")
		l.command(t, "restore", folder, "--collection", "c", "--replace", "--tenant", "acme").want(t, exitFailed, "not to acme")
	})
}

func TestBackupCommandsRefuseFlagsWithoutEffect(t *testing.T) {
	t.Parallel()
	f := newFakeLocation(t)
	for line, want := range map[string]string{
		"backup":                    "either",
		"backup a --to s3://bucket": "either",
		"backup --to gs://bucket":   "s3://BUCKET/PATH",
		"verify a --list":           "not a folder",
		"restore a --data d --at 2026-01-31T14:05:00Z":   "not a folder",
		"restore s3://bucket --data d --at 14:05":        "with its zone",
		"restore s3://bucket --data d --at=":             "with its zone",
		"restore a --data d --fabric shop":               "belongs to --collection",
		"restore a --data d --collection c":              "not to --collection",
		"restore a --collection c --replace --overwrite": "contradicts",
	} {
		f.command(t, strings.Fields(line)...).want(t, exitUsage, want)
	}
}
