package files

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/blob"
	"github.com/selvedge-db/selvedge/value"
)

func TestOwnEmptyListIsPlainData(t *testing.T) {
	t.Parallel()
	withWorld(t, 2, func(w *world, a, b *location) {
		a.put(one, "a", 1)
		w.check(a.write(fabric.Update, one, Detach("a")))
		w.check(a.write(fabric.Insert, two, w.parse(`{"_files":{}}`)))
		w.check(a.write(fabric.Replace, two, value.Object()))
		if got := a.document(two).String(); got != "{}" {
			w.Fatalf("the replacement is stored as %s", got)
		}

		w.reclaim()
		w.reclaim()
		a.wantStored()
		concurrent := b.put(one, "b", 2)
		w.check(a.write(fabric.Replace, one, value.Object())) // it keeps the emptied list
		w.exchange()
		a.wantFiles(one, concurrent)

		w.check(a.write(fabric.Remove, one, value.Null()))
		w.reclaim()
		w.reclaim()
		if a.reclaimer.hasBlobs() {
			w.Fatalf("a record of %s has outlived its document", blob.Records)
		}
	})
}

// A pipeline builds its write before the document's first upload, and commits it afterwards.
func TestKeepFilesDecidesAtTheCommit(t *testing.T) {
	t.Parallel()
	withWorld(t, 1, func(w *world, a, _ *location) {
		for _, keep := range []bool{false, true} {
			for _, list := range []string{"null", "{}"} {
				row := fabric.NewWrite(fabric.Upsert, one.Collection, one.Key, w.parse(`{"_files":%s}`, list))
				row.KeepFiles = keep
				a.put(one, "a", 1)
				_, err := a.f.Commit(w.Context(), fabric.Transaction{Writes: []fabric.Write{row}})
				if w.check(err); blob.HasFiles(a.document(one)) != keep {
					w.Errorf("with KeepFiles %t, %s leaves %s", keep, list, a.document(one))
				}
			}
		}
	})
}
