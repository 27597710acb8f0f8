package main

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

func TestFilesSurviveTransfers(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		l, dir := atFra(testplanet.New(t, "fra")), t.TempDir()
		run := func(line string) result {
			return l.command(t, strings.Fields(strings.ReplaceAll(line, "@", dir+"/"))...)
		}
		write := func(name, text string) {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		contents := map[string]string{"a/../up": "small", "a/empty": "", "b/long": strings.Repeat("0123456", 450_000)}
		check := func(collection string) {
			t.Helper()
			for name, want := range contents {
				if got := run("file get " + collection + "/" + name); got.out != want {
					t.Errorf("%s/%s has %d bytes, want %d: %s", collection, name, len(got.out), len(want), got.err)
				}
			}
		}
		l.send(t, `POST /collection {"name":"p"}`, `POST /document/p [{"_key":"a","n":1},{"_key":"b","n":2},{"_key":"c","n":3,"_files":["own"]}]`,
			`POST /collection {"name":"shards","placement":{"shardBy":"n","shards":2}}`, `POST /kv/blobs {"blobs":true}`)
		for name, text := range contents {
			write("in", text)
			run("file put p/"+name+" @in --if-absent").want(t, exitDone)
		}
		run("file put p/a/empty @in --if-absent").want(t, exitFailed, "412")
		l.send(t, `PUT /collection/p/properties {"files":{"maxSize":1}}`) // the files are older than the limit
		run("backup @backup").want(t, exitDone)
		run("file remove p/b/long").want(t, exitDone)
		run("restore @backup --collection p --replace --atomic").want(t, exitDone)
		check("p")
		run("export p --out @p.jsonl").want(t, exitDone, "the files (3")
		run("file remove p/b/long").want(t, exitDone)
		delete(contents, "b/long")
		for _, format := range []string{"jsonl", "csv", "parquet"} {
			run("export p --with-definition --out @p."+format).want(t, exitDone)
			run("import @p."+format+" --to "+format).want(t, exitDone)
			check(format)
		}
		if entries, err := os.ReadDir(filepath.Join(dir, "p.jsonl.files")); len(entries) != len(contents) {
			t.Errorf("the folder of a repeated export has %v, %v", entries, err)
		}
		run("file put csv/a/more @p.csv").want(t, exitFailed, "413")
		run("export p").want(t, exitDone, "lacks the files")
		run("export p --out @lossy.csv").want(t, exitDone, "lacks the files")
		run("import @p.csv --to bare --files @nowhere").want(t, exitFailed, "are missing")
		run("import @p.csv --to bare --no-files").want(t, exitDone)

		small := fmt.Sprintf("p.jsonl.files/%x", sha256.Sum256([]byte("small")))
		write(small, "smell")
		run("import @p.jsonl --to shards --rows-only").want(t, exitFailed, "SHA-256")
		run("get shards/a").want(t, exitFailed)
		write(small, "small")
		run("import @p.jsonl --to shards --rows-only --resume").want(t, exitDone)
		check("shards")

		l.send(t, `PUT /collection/p/properties {"files":null,"schema":{"rule":{"properties":{"n":{},"_files":{}},"additionalProperties":false}}}`)
		run("export p --with-definition --out @p.jsonl").want(t, exitDone)
		write(small, "smell")
		run("import @p.jsonl --to closed").want(t, exitFailed, "SHA-256")
		write(small, "small")
		run("import @p.jsonl --to closed --resume").want(t, exitDone)
		check("closed")
		run("file put closed/a/more @in").want(t, exitFailed, "forbids further members")

		run("export p --columns _key,_files --out @text.csv").want(t, exitDone, "lacks the files")
		run("import @text.csv --to text").want(t, exitFailed, "without their bytes")
		run("import @text.csv --to text2 --no-files").want(t, exitDone)

		run("export blobs --with-definition --out @blobs.jsonl").want(t, exitDone)
		run("import @blobs.jsonl --to blobs2").want(t, exitDone)
		if got := l.send(t, "GET /collection/blobs2/properties"); !strings.Contains(string(got), `"blobs":true`) {
			t.Errorf("the restored collection of blobs is %s", got)
		}
	})
}
