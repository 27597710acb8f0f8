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

// rota is a fabric at three places with two strong collections, one doctor in each.
func rota(t *testing.T) []*place {
	t.Helper()
	all := together(t, strong(schema.HomeCollection), "fra", "syd", "tok")
	for _, name := range []string{"c1", "c2"} {
		promises := schema.Promises{Owner: 1, Home: schema.HomeCollection}
		spec := fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Extra: map[string]string{schema.ExtraPromises: promises.Text()}}
		if _, err := all[0].CreateCollection(t.Context(), spec, nil); err != nil {
			t.Fatal(err)
		}
		took(t, all[0], fabric.NewWrite(fabric.Insert, name, "k", parse(t, `{"n":0}`)))
	}
	time.Sleep(time.Second)
	return all
}

// number reads what a transaction sees in a document, by key or among all of the collection.
func number(t *testing.T, tx *fabric.Tx, collection string, scan bool) (n int) {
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

// TestStrongTransactionsSeeEachOther: two places read c1 and c2, and write a number above both, the one to c1, the other to c2.
// Had neither seen the other, both would write the same number.
func TestStrongTransactionsSeeEachOther(t *testing.T) {
	t.Parallel()
	for _, scan := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			all := rota(t)
			const each = 10
			var work sync.WaitGroup
			var mu sync.Mutex
			written := map[int]int{}
			for i, p := range all[1:] {
				work.Go(func() {
					for range each {
						time.Sleep(oneWay / 2)
						n, err := raise(t, p, fmt.Sprint("c", 1+i), scan)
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

// raise writes one more than there is in both collections, at the level strong, until no other transaction comes between.
func raise(t *testing.T, p *place, to string, scan bool) (int, error) {
	t.Helper()
	tx, err := p.Begin(fabric.TxOptions{Strong: true})
	for tries := 1; ; tries++ {
		if err != nil {
			return 0, err
		}
		n := max(number(t, tx, "c1", scan), number(t, tx, "c2", scan)) + 1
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

// TestStrongTransactionsOwnWhatTheyHaveRead: where each document has a home of its own, those that were read come along. Stretches
// of documents have no home that could come.
func TestStrongTransactionsOwnWhatTheyHaveRead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := together(t, strong(schema.HomeDocument), "fra", "syd")
		fra, syd := all[0], all[1]
		for _, key := range []string{"k", "other"} {
			took(t, fra, fabric.NewWrite(fabric.Insert, "c", key, parse(t, `{"n":0}`)))
		}
		time.Sleep(time.Second)
		for _, scan := range []bool{true, false} {
			tx, err := syd.Begin(fabric.TxOptions{Strong: true})
			if err != nil {
				t.Fatal(err)
			}
			number(t, tx, "c", scan)
			if _, err := tx.Write(fabric.NewWrite(fabric.Insert, "c", "new", parse(t, `{}`))); err != nil {
				t.Fatal(err)
			}
			_, err = tx.Commit(t.Context(), fabric.TxCommit{})
			if want := map[bool]fabric.Code{true: fabric.BadArgument}[scan]; fabric.CodeOf(err) != want {
				t.Errorf("scan %v: %v", scan, err)
			}
		}
		for key, want := range map[string]*place{"k": syd, "new": syd, "other": fra} {
			if home, err := syd.Promises().Home("c", key); home != want.self || err != nil {
				t.Errorf("the home of %s is %v, %v, want %s", key, home, err, want.name)
			}
		}
	})
}

// TestMessagesGoWithWhatIsOwnedElsewhere: a transaction publishes, and writes a document whose home has to come first. The others can read its log.
func TestMessagesGoWithWhatIsOwnedElsewhere(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := together(t, strong(schema.HomeDocument), "fra", "syd")
		fra, syd := all[0], all[1]
		if _, err := fra.CreateCollection(t.Context(), stream("s", false), nil); err != nil {
			t.Fatal(err)
		}
		took(t, fra, fabric.NewWrite(fabric.Insert, "c", "k", parse(t, `{"n":0}`)))
		time.Sleep(time.Second)
		for n, p := range []*place{syd, fra, syd} {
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

// TestEventsGoWithWhatIsOwnedElsewhere: documents publish their changes, and their homes and unique values have to come first. The others can
// read the log, and have each change once.
func TestEventsGoWithWhatIsOwnedElsewhere(t *testing.T) {
	t.Parallel()
	for name, promises := range map[string]schema.Promises{"home": strong(schema.HomeDocument), "unique": {Unique: [][]string{{"email"}}}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				all := together(t, promises, "fra", "syd")
				fra, syd := all[0], all[1]
				if err := fra.SchemaUpdate(t.Context(), fabric.SetProperties("c", fabric.Properties{Events: new(true), WallMs: time.Now().UnixMilli()})); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
				for n, p := range []*place{fra, syd, fra, syd} {
					took(t, p, fabric.NewWrite(fabric.Upsert, "c", "k", parse(t, fmt.Sprintf(`{"email":"%d"}`, n%2))))
					time.Sleep(time.Second)
				}
				took(t, fra, fabric.NewWrite(fabric.Remove, "c", "k", value.Value{}))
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
