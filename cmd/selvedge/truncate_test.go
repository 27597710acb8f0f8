package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

func TestTruncateWarnsOrIsAtomic(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		l := atFra(testplanet.New(t, "fra"))
		l.send(t, `POST /collection {"name":"sharded","placement":{"shardBy":"_key","shards":2}}`, `POST /collection {"name":"plain"}`,
			`POST /document/sharded {}`, `POST /document/plain {}`)
		expectCount := func(collection, want string) {
			t.Helper()
			if got := string(l.send(t, "GET /collection/"+collection+"/count")); !strings.Contains(got, `"count":`+want) {
				t.Errorf("%s, want %s documents", got, want)
			}
		}
		l.command(t, "collection", "truncate", "sharded", "--yes", "--atomic").want(t, exitFailed, "nothing was removed")
		expectCount("sharded", "1")
		l.command(t, "collection", "truncate", "sharded", "--yes").want(t, exitDone, "warning: each shard")
		expectCount("sharded", "0")
		l.command(t, "collection", "truncate", "plain", "--yes", "--atomic").want(t, exitDone, "plain is empty")
		expectCount("plain", "0")
	})
}

func TestCommandsWarnOfCopiesWithoutFiles(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		l := atFra(testplanet.New(t, "fra"))
		l.send(t, `POST /collection {"name":"c"}`, `POST /document/c {"_key":"a"}`, "PUT /files/c/a/photo signature")
		copied := strings.Replace(string(l.send(t, "GET /document/c/a")), `"_key":"a",`, "", 1)
		l.command(t, "put", "c/b", copied).want(t, exitDone, "warning: a copy of a document lacks the bytes")
		file := filepath.Join(t.TempDir(), "copy.jsonl")
		if err := os.WriteFile(file, []byte(copied), 0o600); err != nil {
			t.Fatal(err)
		}
		l.command(t, "import", file, "--to", "c").want(t, exitFailed, `the bytes of its file "photo" are missing`)
		r := l.command(t, "conflicts")
		if r.want(t, exitDone, "not-copied from c/a"); strings.Contains(r.out, "00000000") {
			t.Error(r.out)
		}
	})
}
