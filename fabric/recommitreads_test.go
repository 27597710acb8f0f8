package fabric_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// TestUnsentStrongTransactionsHaveTheirReadsChecked commits a transaction again after the others have changed, or not changed, what it read.
func TestUnsentStrongTransactionsHaveTheirReadsChecked(t *testing.T) {
	t.Parallel()
	const done, listed = fabric.RecommitDone, fabric.RecommitRefused
	get := func(key string) func(*fabric.Tx) error {
		return func(tx *fabric.Tx) error { _, _, err := tx.View().Get("s", key); return err }
	}
	scan := func(tx *fabric.Tx) error { _, err := tx.View().Scan("s", "", 10, false); return err }
	for _, c := range []struct {
		name, home string
		read       func(*fabric.Tx) error
		others     string
		want       fabric.RecommitOutcome
	}{
		{"unchanged", schema.HomeDocument, get("b"), `insert c {}`, done},
		{"changed", schema.HomeDocument, get("b"), `update b {"on":false}`, listed},
		{"removed", schema.HomeDocument, get("b"), `remove b`, listed},
		{"still absent", schema.HomeDocument, get("c"), `remove b`, done},
		{"inserted", schema.HomeDocument, get("c"), `insert c {}`, listed},
		{"another field", schema.HomeDocument, get("a"), `update a {"locked":true}`, listed},
		{"one home, unchanged", schema.HomeCollection, get("b"), `insert c {}`, done},
		{"one home, scanned", schema.HomeCollection, scan, `insert c {}`, listed},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := newEnded(t)
			w.declareStrong(c.home)
			sent := w.old.Seen().At(2)
			tx, err := w.old.Begin(fabric.TxOptions{Strong: true})
			if err == nil {
				err = c.read(tx)
			}
			if err == nil {
				_, err = tx.Write(fabric.NewWrite(fabric.Update, "s", "a", parse(t, `{"on":false}`)))
			}
			if err == nil {
				_, err = tx.Commit(t.Context(), fabric.TxCommit{})
			}
			if err != nil {
				t.Fatal(err)
			}
			w.commitStrong(w.home, c.others)
			fates := w.redo(sent)
			if written := text(t, w.home, "s", "a") == `{"on":false}`; !slices.Equal(fates, []fabric.RecommitOutcome{c.want}) || written != (c.want == done) {
				t.Errorf("the outcome is %v and a is %s, want %v", fates, text(t, w.home, "s", "a"), c.want)
			}
		})
	}
}

// TestUnsentBatchNeedsTheDocumentsThatItLeftUnchanged has a batch of which one write changed nothing at the old location.
func TestUnsentBatchNeedsTheDocumentsThatItLeftUnchanged(t *testing.T) {
	t.Parallel()
	w := newEnded(t)
	w.declareStrong(schema.HomeDocument)
	sent := w.old.Seen().At(2)
	w.commitStrong(w.old, "update a {\"on\":false}\nupdate b {\"on\":true}")
	w.commitStrong(w.home, `update b {"on":false}`)
	if fates := w.redo(sent); !slices.Equal(fates, []fabric.RecommitOutcome{fabric.RecommitRefused}) || text(t, w.home, "s", "a") != `{"on":true}` {
		t.Errorf("the outcome is %v and a is %s: half of the batch was committed", fates, text(t, w.home, "s", "a"))
	}
}

// declareStrong creates the strong collection s with the documents a and b, at both locations.
func (w *ended) declareStrong(home string) {
	w.both(func(f *fabric.Fabric) {
		promises := schema.Promises{Owner: f.Status().Self, Home: home}
		spec := fabric.CollectionSpec{Name: "s", Type: fabric.DocumentCollection, Extra: map[string]string{schema.ExtraPromises: promises.Text()}}
		if _, err := f.CreateCollection(w.t.Context(), spec, nil); err != nil {
			w.t.Fatal(err)
		}
		w.commitStrong(f, "insert a {\"on\":true}\ninsert b {\"on\":true}")
	})
}

func (w *ended) commitStrong(f *fabric.Fabric, text string) {
	writes := w.writes(text)
	for i := range writes {
		writes[i].Collection = "s"
	}
	if _, err := f.Commit(w.t.Context(), fabric.Transaction{Writes: writes}); err != nil {
		w.t.Fatal(err)
	}
}
