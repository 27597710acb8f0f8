package fabric_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// The unreplicated transactions of an evicted location are committed again (recommitted) on the surviving state. A transaction
// on strong documents, which only their owning location (home) may write, is recommitted only if the data that it read is
// unchanged.
func TestUnsentStrongTransactionsHaveTheirReadsChecked(t *testing.T) {
	t.Parallel()
	const done, rejected = fabric.RecommitDone, fabric.RecommitRefused
	get := func(key string) func(*fabric.Tx) error {
		return func(tx *fabric.Tx) error { _, _, err := tx.View().Get("s", key); return err }
	}
	scan := func(tx *fabric.Tx) error { _, err := tx.View().Scan("s", "", 10, false); return err }
	for _, c := range []struct {
		name, home      string
		read            func(*fabric.Tx) error
		concurrentWrite string
		want            fabric.RecommitOutcome
	}{
		{"unchanged", schema.HomeDocument, get("b"), `insert c {}`, done},
		{"changed", schema.HomeDocument, get("b"), `update b {"on":false}`, rejected},
		{"removed", schema.HomeDocument, get("b"), `remove b`, rejected},
		{"still absent", schema.HomeDocument, get("c"), `remove b`, done},
		{"inserted", schema.HomeDocument, get("c"), `insert c {}`, rejected},
		{"another field", schema.HomeDocument, get("a"), `update a {"locked":true}`, rejected},
		{"one home, unchanged", schema.HomeCollection, get("b"), `insert c {}`, done},
		{"one home, scanned", schema.HomeCollection, scan, `insert c {}`, rejected},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := newSalvageFixture(t)
			w.declareStrong(c.home)
			sent := w.evicted.Seen().At(2)
			tx, err := w.evicted.Begin(fabric.TxOptions{Strong: true})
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
			w.commitStrong(w.survivor, c.concurrentWrite)
			outcomes := w.recommitAfter(sent)
			if written := text(t, w.survivor, "s", "a") == `{"on":false}`; !slices.Equal(outcomes, []fabric.RecommitOutcome{c.want}) || written != (c.want == done) {
				t.Errorf("the outcome is %v and a is %s, want %v", outcomes, text(t, w.survivor, "s", "a"), c.want)
			}
		})
	}
}

// A write that was a no-op at the evicted location still counts as a read: if its document has changed, the whole batch is refused.
func TestRecommitTreatsNoOpWriteAsRead(t *testing.T) {
	t.Parallel()
	w := newSalvageFixture(t)
	w.declareStrong(schema.HomeDocument)
	sent := w.evicted.Seen().At(2)
	w.commitStrong(w.evicted, "update a {\"on\":false}\nupdate b {\"on\":true}")
	w.commitStrong(w.survivor, `update b {"on":false}`)
	if outcomes := w.recommitAfter(sent); !slices.Equal(outcomes, []fabric.RecommitOutcome{fabric.RecommitRefused}) || text(t, w.survivor, "s", "a") != `{"on":true}` {
		t.Errorf("the outcome is %v and a is %s: half of the batch was committed", outcomes, text(t, w.survivor, "s", "a"))
	}
}

// declareStrong creates the strong collection s with the documents a and b, at both locations. home selects ownership per document or per collection.
func (w *salvageFixture) declareStrong(home string) {
	w.onBoth(func(f *fabric.Fabric) {
		promises := schema.Promises{Owner: f.Status().Self, Home: home}
		spec := fabric.CollectionSpec{Name: "s", Type: fabric.DocumentCollection, Extra: map[string]string{schema.ExtraPromises: promises.Text()}}
		if _, err := f.CreateCollection(w.t.Context(), spec, nil); err != nil {
			w.t.Fatal(err)
		}
		w.commitStrong(f, "insert a {\"on\":true}\ninsert b {\"on\":true}")
	})
}

func (w *salvageFixture) commitStrong(f *fabric.Fabric, text string) {
	writes := w.parseWrites(text)
	for i := range writes {
		writes[i].Collection = "s"
	}
	if _, err := f.Commit(w.t.Context(), fabric.Transaction{Writes: writes}); err != nil {
		w.t.Fatal(err)
	}
}
