package rowset_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/rows"
)

func TestExpiredRedisKeysAreHiddenBeforeTheirRemoval(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.collection(fabric.CollectionSpec{Name: "r"}, fabric.IndexSpec{Name: "by_key", Type: "persistent", Fields: []string{"key"}})
		w.check(w.f.AppendMember(w.ctx, member.Change{Kind: member.Join, Origin: 2, Name: "silent", Address: "a:2"})) // it holds the watermark back
		w.put("r", "plain", `{"expiresMs":1}`)
		_, err := w.f.Keys().Write(w.ctx, "r", fabric.KeyWrite{Run: func(tx *fabric.KeyTx) error {
			for key, lifeMs := range map[string]int64{"short": 1000, "long": 60_000} {
				tx.Put(key, rediskey.String, "", "v")
				tx.SetExpiry(key, tx.NowMs()+lifeMs)
				tx.Put(key+" hash", rediskey.Hash, "a", "v")
				tx.Put(key+" hash", rediskey.Hash, "b", "v")
				tx.SetExpiry(key+" hash", tx.NowMs()+lifeMs)
			}
			return nil
		}})
		w.check(err)
		field := string(rediskey.Names{Key: "short hash", Type: rediskey.Hash, Member: "a"}.ID().AppendKey(nil))
		for _, want := range []int{9, 5} {
			s := w.snapshot()
			count, err := s.Count(collectionOf(w, s, "r"))
			w.check(err)
			_, found, err := s.Get(collectionOf(w, s, "r"), field)
			w.check(err)
			scanned, indexed := strings.Fields(keysOf(w, s, "r", rows.Bounds{}, 100)), entriesOf(w, s, "r", "by_key", rows.Bounds{}, false)
			if int(count) != want || len(scanned) != want || len(indexed) != want || found != (want == 9) {
				t.Errorf("%d documents are counted, %d scanned and %d indexed, want %d; the field is found: %t", count, len(scanned), len(indexed), want, found)
			}
			time.Sleep(5 * time.Second)
		}
		v := w.f.View()
		defer func() { _ = v.Close() }()
		coll, _ := v.Collection("r")
		if stored, err := v.Estimate(coll); stored != 9 || err != nil {
			t.Errorf("only %d documents are still stored: %v", stored, err)
		}
	})
}
