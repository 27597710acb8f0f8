package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// An import must not resume if a restore from a backup has lost some of its rows. To detect that, its state file lists the last
// documents that it wrote, under "witnesses". Without that list it compares document counts.
func TestImportDoesNotResumeAfterLostRows(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		f := newFakeLocation(t)
		file := write(t, "rows.jsonl", "{\"n\":1}\nbad\n{\"_key\":\"k\"}\nbad\n{\"n\":3}\n")
		args := []string{"import", file, "--to", "c", "--resume"}
		f.command(t, args...).want(t, exitFailed, "imported 1,")
		backup := maps.Clone(f.collections["c"])
		editFile(t, file, "bad\n", "")
		f.command(t, args...).want(t, exitFailed, "imported 2,")
		editFile(t, file, "bad\n", "")

		delete(f.collections, "c")
		f.command(t, args...).want(t, exitFailed, "the collection c does not exist")
		f.collections["c"] = backup
		f.command(t, args...).want(t, exitFailed, "cannot resume, because the collection c lacks the row of line 2", "not received", "status --wait", "older backup", "--force")

		// The backup holds an older revision of the document, which the imported row had overwritten.
		l := atFra(testplanet.New(t, "fra"))
		l.send(t, `POST /collection {"name":"c"}`)
		var revs [3]client.Meta
		for i := range revs {
			if err := json.Unmarshal(l.send(t, fmt.Sprintf(`POST /document/c?overwrite=true {"_key":"k","n":%d}`, i)), &revs[i]); err != nil {
				t.Fatal(err)
			}
		}
		editFile(t, file+stateSuffix, `"key":"k","rev":"r1"`, fmt.Sprintf(`"key":"k","rev":%q`, revs[1].Rev))
		backup["k"] = fmt.Appendf(nil, `{"_rev":%q}`, revs[0].Rev)
		f.command(t, args...).want(t, exitFailed, "lacks the row of line 2")
		state, err := os.ReadFile(file + stateSuffix)
		if err != nil {
			t.Fatal(err)
		}
		f.command(t, append(args, "--force")...).want(t, exitDone, "imported 3,")

		rewriteFile(t, file+stateSuffix, strings.Replace(string(state), `"witnesses"`, `"unknown"`, 1))
		f.collections["c"] = nil
		f.command(t, args...).want(t, exitFailed, "has 0 documents instead of 2")

		rewriteFile(t, file+stateSuffix, string(state))
		f.collections["c"], backup["k"] = backup, fmt.Appendf(nil, `{"_rev":%q}`, revs[2].Rev)
		f.command(t, args...).want(t, exitDone, "imported 3,")
	})
}

// A row whose owning location is unreachable during a network partition stops the import, even with --on-error skip.
func TestImportSkipsNoRowDuringPartition(t *testing.T) {
	t.Parallel()
	f := newFakeLocation(t)
	var healed atomic.Bool
	f.aroundWrites(func(w http.ResponseWriter, body []byte, serve func()) {
		if healed.Load() || !bytes.Contains(body, []byte("far")) {
			serve()
			return
		}
		_, _ = io.WriteString(w, `[{"error":true,"errorNum":30020,"errorCode":"home-unreachable","errorMessage":"home unreachable"}]`)
	})
	args := []string{"import", write(t, "rows.jsonl", "{\"n\":1}\nbad\n{\"n\":\"far\"}\n{\"n\":3}\n"), "--to", "c", "--batch", "1", "--on-error", "skip"}
	f.command(t, args...).want(t, exitFailed, ":3: home unreachable", "imported 1, skipped 0", "--resume goes on when that location is reachable")
	healed.Store(true)
	f.command(t, append(args, "--resume")...).want(t, exitDone, "imported 3, skipped 1")
	if got := f.importedJSON("c"); got != `{"n":1} {"n":"far"} {"n":3}` {
		t.Error(got)
	}
}

// The import warns of columns whose names almost match a field of the collection.
func TestImportWarnsOfSimilarFieldNames(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		l := atFra(testplanet.New(t, "fra"))
		l.send(t, `POST /collection {"name":"c","schema":{"rule":{"properties":{"town":{}}}}}`,
			`POST /index?collection=c {"type":"persistent","fields":["tags[*]"]}`, `POST /document/c {"first_name":"Ida"}`)
		l.command(t, "import", write(t, "a.csv", "Town,TAGS,First Name\nUlm,a,Max\n"), "--to", "c").want(t, exitDone, "imported 1",
			`"Town" is not the collection's field "town"`, `field "tags"`, `field "first_name"`)
	})
}
