package fabric_test

import (
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

func TestWatchIgnoresOtherCollections(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, err := fabric.Open(fabric.Config{Name: "f", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = f.Close() }()
		wake := make(chan struct{}, 1)
		stop := f.Observers().Watch("watched", wake)
		expect := func(want bool, after string, err error) {
			t.Helper()
			if synctest.Wait(); err != nil || (len(wake) > 0) != want {
				t.Fatalf("after %s: %d signals, want one: %v; error %v", after, len(wake), want, err)
			}
			if want {
				<-wake
			}
		}
		insert := func(collection string) error {
			_, err := f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, collection, "", value.Object())}})
			return err
		}
		expect(true, "the creation", f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "fra"}))
		for _, name := range []string{"watched", "other"} {
			_, err := f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection}, nil)
			expect(true, "a change of the schema", err)
		}
		expect(false, "a write to another collection", insert("other"))
		expect(true, "a write to the collection", insert("watched"))
		stop()
		expect(false, "the end of the watch", insert("watched"))
	})
}
