package guard_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/access/guard"
	"github.com/selvedge-db/selvedge/fabric/files"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

func TestRestrictedReplacementKeepsFiles(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.collection("c")
	upload, err := files.NewWriter(t.Context(), w.f, files.Upload{Owner: files.Owner{Collection: "c", Key: "k"}})
	w.check(err)
	d, err := upload.Finish()
	w.check(err)
	for _, list := range []value.Value{value.Object().With("a", d.Value()).With("b", d.Value()), value.Object()} {
		for _, fields := range []string{`{"change":["n"]}`, `{"hide":["_files.a"]}`, `{"hide":["_files"]}`} {
			doc := value.Object().With(files.Member, list)
			w.put("c", "k", doc.String())
			inner, err := w.store.Begin(t.Context())
			w.check(err)
			tx := guard.Transaction(inner, rightsOf(t, `{}`, `{"collections":{"c":["read","write"]},"fields":{"c":`+fields+`}}`))
			c, _ := tx.Collection("c")
			_, err = tx.Write(rows.Write{Op: rows.Replace, Collection: c, Key: "k", Document: mustParse(t, `{"n":1}`)})
			if row, _, _ := inner.Get(c, "k"); err != nil || string(row.Text) != doc.With("n", value.Int(1)).String() {
				t.Errorf("with %s, %s becomes %s: %v", fields, doc, row.Text, err)
			}
			w.check(inner.Close())
		}
	}
}
