package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

func TestAtomicRestore(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		l := atFra(testplanet.New(t, "fra"))
		states := map[string]string{}
		for _, kind := range []string{"declared", "series", "pairs", "local", "strong"} {
			l.createFixture(t, kind, kind)
			states[kind] = l.dumpCollection(t, kind)
		}
		l.send(t, `POST /analyzer {"name":"csv","type":"delimiter","properties":{"delimiter":","}}`, `POST /collection {"name":"songs"}`,
			`POST /document/songs {"_key":"saved","tags":"a,b"}`, `POST /index?collection=songs {"type":"inverted","name":"own","analyzer":"csv","fields":["tags"]}`,
			createAlias, `POST /view {"name":"linked","type":"search","links":{"songs":{"fields":{"tags":{"analyzers":["csv"]}}}}}`)
		folder := filepath.Join(t.TempDir(), "backup")
		l.command(t, "backup", folder).want(t, exitDone)
		restore := func(name string) result {
			return l.command(t, "restore", folder, "--collection", name, "--replace", "--atomic")
		}
		// The row of the backup has lost its parent, so the import fails.
		l.send(t, `DELETE /document/declared/k`, `DELETE /document/declared_owners/o`, `POST /document/declared {"_key":"later","email":"b@x","a":1,"b":3}`)
		restore("declared").want(t, exitFailed, "declared is unchanged")
		l.send(t, `GET /document/declared/later`, `POST /document/declared_owners {"_key":"o"}`, `POST /collection {"name":"declared.staged-killed"}`, `DELETE /collection/pairs`)
		for kind, want := range states {
			restore(kind).want(t, exitDone)
			if got := l.dumpCollection(t, kind); got != want {
				t.Errorf("%s: got\n%s\nwant\n%s", kind, got, want)
			}
		}
		l.send(t, `PATCH /document/declared/k {"stock":0}`, `PATCH /document/strong/k {"n":1}`)
		l.command(t, "put", "declared/twin", `{"email":"a@x","a":1,"b":4}`).want(t, exitFailed, "unique")
		restoreSearchAtomically(t, l, restore)
		if list := l.command(t, "collection", "list").out; strings.Contains(list, "staged") {
			t.Errorf("a staged collection remains:\n%s", list)
		}
	})
}

const createAlias = `POST /view {"name":"alias","type":"search-alias","indexes":[{"collection":"songs","index":"own"}]}`

func restoreSearchAtomically(t *testing.T, l devLocation, restore func(string) result) {
	wantFound := func(key, view, condition string) {
		t.Helper()
		got := l.send(t, `POST /cursor {"query":"FOR d IN `+view+` SEARCH `+condition+` RETURN d._key"}`)
		if !strings.Contains(string(got), `["`+key+`"]`) {
			t.Errorf("%s: got %s, want %s", view, got, key)
		}
	}
	// Since the backup, one view has gone, one is new, and the aliased index and the analyzer have other definitions.
	l.send(t, `DELETE /view/linked`, `DELETE /view/alias`, `DELETE /index/songs/own`, `DELETE /analyzer/csv`, `DELETE /document/songs/saved`,
		`POST /document/songs {"_key":"later","tags":"a,b"}`, `POST /index?collection=songs {"type":"inverted","name":"own","fields":["tags"]}`, createAlias,
		`POST /view {"name":"newer","type":"search","links":{"songs":{"fields":{"tags":{}}}}}`, `POST /analyzer {"name":"csv","type":"identity"}`)
	restore("songs").want(t, exitFailed, "another definition")
	wantFound("later", "alias", "d.tags == 'a,b'")
	l.send(t, `DELETE /analyzer/csv`)
	restore("songs").want(t, exitDone)
	wantFound("saved", "newer", "d.tags == 'a,b'")
	wantFound("saved", "alias", "d.tags == 'b'")
	wantFound("saved", "linked", "ANALYZER(d.tags IN TOKENS('b,c', 'csv'), 'csv')")
}
