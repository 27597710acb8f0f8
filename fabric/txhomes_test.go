package fabric_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// startWithStrongCollections starts three locations with the strong collections c1 and c2, each with one document. Only one
// location at a time, the home, may write strong data.
func startWithStrongCollections(t *testing.T) []*testLocation {
	t.Helper()
	all := startLocations(t, strongPromises(schema.HomeCollection), "fra", "syd", "tok")
	for _, name := range []string{"c1", "c2"} {
		promises := schema.Promises{Owner: 1, Home: schema.HomeCollection}
		spec := fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Extra: map[string]string{schema.ExtraPromises: promises.Text()}}
		if _, err := all[0].CreateCollection(t.Context(), spec, nil); err != nil {
			t.Fatal(err)
		}
		timedCommit(t, all[0], fabric.NewWrite(fabric.Insert, name, "k", parse(t, `{"n":0}`)))
	}
	time.Sleep(time.Second)
	return all
}

// readNumber reads the field n of a collection's document in tx, by a scan or by key.
func readNumber(t *testing.T, tx *fabric.Tx, collection string, scan bool) (n int) {
	t.Helper()
	found, err := true, error(nil)
	visit := func(d fabric.Document) bool {
		_, err := fmt.Sscanf(string(d.Text), `{"n":%d}`, &n)
		return err == nil
	}
	if scan {
		err = tx.View().Each(collection, "", false, visit)
	} else {
		var d fabric.Document
		d, found, err = tx.View().Get(collection, "k")
		found = found && visit(d)
	}
	if err != nil || !found {
		t.Errorf("%s/k: %v, %v", collection, found, err)
	}
	return n
}

// Strong transactions prevent write skew. Two locations each read c1 and c2, and write the maximum plus one, one to c1 and the
// other to c2. No number may be written twice.
func TestStrongTransactionsPreventWriteSkew(t *testing.T) {
	t.Parallel()
	for _, scan := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			all := startWithStrongCollections(t)
			const perLocation = 10
			var work sync.WaitGroup
			var mu sync.Mutex
			written := map[int]int{}
			for i, p := range all[1:] {
				work.Go(func() {
					for range perLocation {
						time.Sleep(oneWayDelay / 2)
						n, err := writeMaxPlusOne(t, p, fmt.Sprint("c", 1+i), scan)
						if err != nil {
							t.Errorf("%s: %v", p.name, err)
							return
						}
						mu.Lock()
						written[n]++
						mu.Unlock()
					}
				})
			}
			work.Wait()
			for n, times := range written {
				if times > 1 {
					t.Errorf("scan %v: %d was written %d times", scan, n, times)
				}
			}
		})
	}
}

// writeMaxPlusOne writes max(c1, c2) + 1 to a collection in a strong transaction, and retries on conflicts.
func writeMaxPlusOne(t *testing.T, p *testLocation, to string, scan bool) (int, error) {
	t.Helper()
	tx, err := p.Begin(fabric.TxOptions{Strong: true})
	for tries := 1; ; tries++ {
		if err != nil {
			return 0, err
		}
		n := max(readNumber(t, tx, "c1", scan), readNumber(t, tx, "c2", scan)) + 1
		if _, err := tx.Write(fabric.NewWrite(fabric.Update, to, "k", parse(t, fmt.Sprintf(`{"n":%d}`, n)))); err != nil {
			return 0, err
		}
		_, err = tx.Commit(t.Context(), fabric.TxCommit{})
		ended := tx
		if err == nil {
			t.Log(p.name, "wrote", n, "in", tries)
			return n, nil
		}
		if fabric.CodeOf(err) != fabric.Conflict || tries == 100 {
			return 0, err
		}
		tx, err = ended.Again(t.Context())
		_ = ended.Rollback()
	}
}

// With a home per document, a strong transaction also acquires the documents that it has only read. A scan is refused, because
// a key range has no owner.
func TestStrongTransactionsOwnWhatTheyHaveRead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startLocations(t, strongPromises(schema.HomeDocument), "fra", "syd")
		fra, syd := all[0], all[1]
		for _, key := range []string{"k", "other"} {
			timedCommit(t, fra, fabric.NewWrite(fabric.Insert, "c", key, parse(t, `{"n":0}`)))
		}
		time.Sleep(time.Second)
		for _, scan := range []bool{true, false} {
			tx, err := syd.Begin(fabric.TxOptions{Strong: true})
			if err != nil {
				t.Fatal(err)
			}
			readNumber(t, tx, "c", scan)
			if _, err := tx.Write(fabric.NewWrite(fabric.Insert, "c", "new", parse(t, `{}`))); err != nil {
				t.Fatal(err)
			}
			_, err = tx.Commit(t.Context(), fabric.TxCommit{})
			if want := map[bool]fabric.Code{true: fabric.BadArgument}[scan]; fabric.CodeOf(err) != want {
				t.Errorf("scan %v: %v", scan, err)
			}
		}
		for key, want := range map[string]*testLocation{"k": syd, "new": syd, "other": fra} {
			if home, err := syd.Promises().Home("c", key); home != want.self || err != nil {
				t.Errorf("the home of %s is %v, %v, want %s", key, home, err, want.name)
			}
		}
	})
}

// A transaction that must first acquire the ownership of a document still publishes its messages once, and they replicate.
func TestMessagesArePublishedOnceAfterOwnershipTransfer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startLocations(t, strongPromises(schema.HomeDocument), "fra", "syd")
		fra, syd := all[0], all[1]
		if _, err := fra.CreateCollection(t.Context(), streamSpec("s", false), nil); err != nil {
			t.Fatal(err)
		}
		timedCommit(t, fra, fabric.NewWrite(fabric.Insert, "c", "k", parse(t, `{"n":0}`)))
		time.Sleep(time.Second)
		for n, p := range []*testLocation{syd, fra, syd} {
			_, err := p.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Replace, "c", "k", parse(t, fmt.Sprintf(`{"n":%d}`, n+1)))},
				Messages: []fabric.MessagesWrite{{Stream: "s", Batch: batchOf(fmt.Sprint(n))}}})
			if err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		for _, p := range all {
			v := p.View()
			in, _ := v.Collection("s")
			if got, next, err := v.Bounds(in); err != nil || next-got != 3 || text(t, p.Fabric, "c", "k") != `{"n":3}` {
				t.Errorf("%s has %d batches and the document %s: %v", p.name, next-got, text(t, p.Fabric, "c", "k"), err)
			}
			_ = v.Close()
		}
	})
}

// A write that must first acquire a document or a unique value still publishes its change event once, and it replicates.
func TestEventsArePublishedOnceAfterOwnershipTransfer(t *testing.T) {
	t.Parallel()
	for name, promises := range map[string]schema.Promises{"home": strongPromises(schema.HomeDocument), "unique": {Unique: [][]string{{"email"}}}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				all := startLocations(t, promises, "fra", "syd")
				fra, syd := all[0], all[1]
				if err := fra.SchemaUpdate(t.Context(), fabric.SetProperties("c", fabric.Properties{Events: new(true), WallMs: time.Now().UnixMilli()})); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
				for n, p := range []*testLocation{fra, syd, fra, syd} {
					timedCommit(t, p, fabric.NewWrite(fabric.Upsert, "c", "k", parse(t, fmt.Sprintf(`{"email":"%d"}`, n%2))))
					time.Sleep(time.Second)
				}
				timedCommit(t, fra, fabric.NewWrite(fabric.Remove, "c", "k", value.Value{}))
				time.Sleep(time.Second)
				want := []string{`insert k  -> {"email":"0"}`, `update k {"email":"0"} -> {"email":"1"}`, `update k {"email":"1"} -> {"email":"0"}`,
					`update k {"email":"0"} -> {"email":"1"}`, `remove k {"email":"1"} -> `}
				for _, p := range all {
					v := p.View()
					in, _ := v.Collection("c:events")
					var got []string
					if err := v.Batches(in, 0, func(b fabric.Batch) bool { got = append(got, eventsIn(t, b.Data)...); return true }); err != nil {
						t.Fatal(err)
					}
					if !slices.Equal(got, want) {
						t.Errorf("%s has %q, want %q", p.name, got, want)
					}
					_ = v.Close()
				}
			})
		})
	}
}
