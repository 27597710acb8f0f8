package main

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// The lists of erased data subjects that a restore reads are validated, and a missing or unused list causes a warning.
func TestErasureListsAreChecked(t *testing.T) {
	t.Parallel()
	erased, moved := strings.Repeat("a", 32), strings.Repeat("b", 32)
	list := func(records string) string {
		return `{"tenant":"t","fabric":"f","region":"eu","result":[` + records + "]}\n"
	}
	lists, name := map[node.RegionName][]string{}, node.RegionName{Tenant: "t", Fabric: "f", Region: "eu"}
	r := &node.Restorer{Erasures: lists}
	err := decodeErasures(io.Discard, strings.NewReader(list(`{"record":"`+erased+`"}`)+list(`{"record":"`+moved+`","moved":true}`)), r)
	if err != nil || !slices.Equal(lists[name], []string{erased}) {
		t.Errorf("the lists are read as %v, %v", lists, err)
	}
	for _, text := range []string{"", "[]", `{"error":true}`, list(`{"record":"eu:ana"}`), list("") + `{"tenant"`} {
		if decodeErasures(io.Discard, strings.NewReader(text), r) == nil {
			t.Errorf("%q is accepted", text)
		}
	}
	var out strings.Builder
	const dropped = `{"tenant":"t","fabric":"f","region":"uk","result":[],"dropped":["1.00000001"],"problem":"no answer"}`
	if err := decodeErasures(&out, strings.NewReader(dropped), r); err != nil || len(r.Dropped) != 1 || !strings.Contains(out.String(), "uk may be incomplete") {
		t.Errorf("the list of a dropped region: %v, %q", err, out.String())
	}
	reportErasures(&out, lists, []node.RestoredRegion{{RegionName: node.RegionName{Tenant: "t", Fabric: "f", Region: "us"}}})
	if got := out.String(); !strings.Contains(got, "t.f.us after the backup are back") || !strings.Contains(got, "t.f.eu is not used") {
		t.Errorf("the warnings are %q", got)
	}
}

func TestErasuresOfADroppedRegion(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		l := atFra(testplanet.New(t, "fra"))
		const create, insert, drop = `POST /regions {"name":"eu","locations":["fra"]}`, `POST /document/people [{"_key":"eu:ana"},{"_key":"eu:bob"}]`, `DELETE /regions/eu`
		first, second, list := filepath.Join(t.TempDir(), "first"), filepath.Join(t.TempDir(), "second"), filepath.Join(t.TempDir(), "list")
		expectErased := func(backup, count string, regions ...string) (warnings string) {
			t.Helper()
			export := l.command(t, append([]string{"erasures"}, regions...)...)
			if err := os.WriteFile(list, []byte(export.out), 0o600); err != nil || export.err != "" {
				t.Fatal(err, export.err)
			}
			r := runWith(t, "", nil, "restore", backup, "--data", t.TempDir(), "--erasures", list)
			if !strings.Contains(r.err, ".eu: "+count) {
				t.Errorf("want %s erased with %s: %s", count, export.out, r.err)
			}
			return r.err
		}
		l.send(t, create, `POST /collection {"name":"people","placement":{"by":"_key"}}`, insert)
		l.command(t, "backup", first).want(t, exitDone)
		l.command(t, "erase", "eu:ana").want(t, exitDone)
		l.send(t, drop)
		expectErased(first, "1")

		l.send(t, create, insert) // this is another ana
		l.command(t, "restore", first, "--collection", "people", "--data-region", "eu", "--as", "copy").want(t, exitDone, "imported 1,")
		l.command(t, "backup", second).want(t, exitDone)
		expectErased(second, "0")
		l.send(t, drop)
		expectErased(second, "0", "eu")

		// The erasure of a later bob says nothing about the one in the backup, also once that later region is dropped.
		const undecided = "are not erased, because the erased name in a list may have been another person's: eu:bob;"
		l.send(t, create, insert)
		l.command(t, "erase", "eu:bob").want(t, exitDone)
		for range 2 {
			if warnings := expectErased(second, "0"); !strings.Contains(warnings, undecided) {
				t.Errorf("the restore does not name bob: %s", warnings)
			}
			l.send(t, drop, create)
		}
	})
}
