package main

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestAtomicRestore(t *testing.T) {
	t.Parallel()
	l := startDevLocation(t)
	states := map[string]string{}
	for _, kind := range []string{"declared", "series", "pairs", "local", "strong"} {
		l.createFixture(t, kind, kind)
		states[kind] = l.dumpCollection(t, kind)
	}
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
	if list := l.command(t, "collection", "list").out; strings.Contains(list, "staged") {
		t.Errorf("a staged collection remains:\n%s", list)
	}
}
