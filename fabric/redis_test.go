package fabric_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

func tryRedis(ctx context.Context, f *fabric.Fabric, collection, script string, watch *fabric.KeyWatch) (string, error) {
	var replies []string
	_, err := f.Keys().Write(ctx, collection, fabric.KeyWrite{Watch: watch, Run: func(tx *fabric.KeyTx) error {
		replies = runScript(tx, script)
		return nil
	}})
	return strings.Join(replies, " "), err
}

func mustRedis(t testing.TB, f *fabric.Fabric, collection, script string) string {
	t.Helper()
	replies, err := tryRedis(context.Background(), f, collection, script, nil)
	if err != nil {
		t.Fatalf("%s: %v", script, err)
	}
	return replies
}

func openRedis(t testing.TB) *fabric.Fabric {
	f := open(t, t.TempDir())
	create(t, f, "r", nil)
	return f
}

func TestFailedKeyWritesSpareThoseThatShareTheirCommit(t *testing.T) {
	t.Parallel()
	f, refusal := openRedis(t), errors.New("the script was killed")
	var writers sync.WaitGroup
	for i := range 40 {
		writers.Go(func() {
			for range 10 {
				_, err := f.Keys().Write(t.Context(), "r", fabric.KeyWrite{Run: func(tx *fabric.KeyTx) error {
					switch runScript(tx, "INCR n;RPUSH l x"); i {
					case 1:
						return refusal
					case 2:
						panic("a mistake")
					case 3:
						tx.Put("large", rediskey.String, "", strings.Repeat("\x00", 1<<20)) // six times as much as JSON
					}
					return nil
				}})
				if i == 1 && !errors.Is(err, refusal) || i == 3 && fabric.CodeOf(err) != fabric.TooLarge || (err != nil) != (i >= 1 && i <= 3) {
					t.Errorf("writer %d: %v", i, err)
				}
			}
		})
	}
	writers.Wait()
	if got := mustRedis(t, f, "r", "GET n;LLEN l;DBSIZE"); got != "370 370 2" {
		t.Errorf("the keys are %s", got)
	}
}

func TestWatchesAllowNoLostUpdate(t *testing.T) {
	t.Parallel()
	f := openRedis(t)
	mustRedis(t, f, "r", "HSET h n 0")
	var writers sync.WaitGroup
	for range 8 {
		writers.Go(func() {
			for done := 0; done < 10; {
				watch, n := f.Keys().NewWatch(), ""
				err := errors.Join(watch.Add(t.Context(), "r", []string{"h"}), f.Keys().Read(t.Context(), "r", func(tx *fabric.KeyTx) error {
					n, _ = tx.Get("h", rediskey.Hash, "n")
					return nil
				}))
				if err == nil {
					_, err = tryRedis(t.Context(), f, "r", "HSET h n "+rediskey.Add(n, "1"), watch)
				}
				if watch.Close(); err == nil {
					done++
				} else if !errors.Is(err, fabric.ErrWatchChanged) {
					t.Error(err)
					return
				}
			}
		})
	}
	writers.Wait()
	if got := mustRedis(t, f, "r", "HGET h n"); got != "80" {
		t.Errorf("80 increments give %s", got)
	}
}

func TestRedisKeysAreRefusedWhereTheyWouldBreakARule(t *testing.T) {
	t.Parallel()
	f := openRedis(t)
	create(t, f, "merging", map[string]value.Value{"n": parse(t, `{"type":"counter"}`)})
	for _, spec := range []fabric.CollectionSpec{{Name: "edges", Type: fabric.EdgeCollection}, {Name: "kv", Type: fabric.DocumentCollection, Model: "KV"}} {
		if _, err := f.CreateCollection(t.Context(), spec, nil); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"merging", "edges", "kv"} {
		if _, err := tryRedis(t.Context(), f, name, "SET k v", nil); fabric.CodeOf(err) != fabric.BadArgument {
			t.Errorf("%s: %v", name, err)
		}
	}
	if f.Keys().Read(t.Context(), "r", func(tx *fabric.KeyTx) error { runScript(tx, "SET k v"); return nil }) == nil {
		t.Error("a read has written")
	}
	mustRedis(t, f, "r", "MSET a 1 b 2")
	var found fabric.Index
	if err := f.SchemaUpdate(t.Context(), fabric.CreateIndex("r", fabric.IndexSpec{Name: "gone", Type: "ttl", Fields: []string{"at"}, ExpireAfter: 1}, &found)); err != nil {
		t.Fatal(err)
	}
	if _, err := tryRedis(t.Context(), f, "r", "INCR a", nil); fabric.CodeOf(err) != fabric.BadArgument || mustRedis(t, f, "r", "GET a;DEL b;DBSIZE") != "1 1 1" {
		t.Errorf("a later rule must refuse only the writes that add something: %v", err)
	}
}

func TestExportedKeysCanBeImported(t *testing.T) {
	t.Parallel()
	from, to := openRedis(t), openRedis(t)
	mustRedis(t, from, "r", "SET s \xff\"\n EXAT 4000000000;INCRBYFLOAT n 1.5;HSET h \xfe v;FILL set 200;ZADD z inf a -0 b 1e30 c;RPUSH l a c;LINSERT l BEFORE c b;EXPIREAT l 4000000001;EXPIRE h 9;PERSIST h")
	chunk := fabric.Chunk{}
	v := from.View()
	err := v.Each("r", "", false, func(d fabric.Document) bool {
		chunk.Positions = append(chunk.Positions, len(chunk.Writes))
		chunk.Writes = append(chunk.Writes, fabric.NewWrite(fabric.Insert, "r", "", parse(t, string(d.AppendServed(nil)))))
		return true
	})
	if err = errors.Join(err, v.Close()); err != nil {
		t.Fatal(err)
	}
	receipt, err := to.CommitChunk(t.Context(), &chunk)
	for i, outcome := range receipt.Outcomes {
		if !outcome.Decided {
			_, outcome.Err = to.Commit(t.Context(), fabric.Transaction{Writes: chunk.Writes[i : i+1]})
		}
		err = errors.Join(err, outcome.Err)
	}
	const read = "GET s;EXPIRETIME s;INCRBYFLOAT n 1;HGETALL h;SCARD set;ZRANGE z 0 -1 WITHSCORES;RPUSH l d;LRANGE l 0 -1;EXPIRETIME l;DBSIZE"
	if got, want := mustRedis(t, to, "r", read), mustRedis(t, from, "r", read); err != nil || got != want {
		t.Errorf("the import has %s, want %s; %v", got, want, err)
	}
	key := string(rediskey.Names{Key: "s", Type: rediskey.String}.ID().AppendKey(nil))
	for _, w := range []fabric.Write{
		fabric.NewWrite(fabric.Upsert, "r", "~mine", parse(t, `{}`)),
		fabric.NewWrite(fabric.Upsert, "r", key, parse(t, `{"key":"other","type":"string","value":"v"}`)),
		fabric.NewWrite(fabric.Upsert, "r", key, parse(t, `{"key":"s","type":"string","value":1}`)),
		fabric.NewWrite(fabric.Upsert, "r", key, parse(t, `{"key":"s","more":{},"type":"string","value":"v"}`)),
		fabric.NewWrite(fabric.Update, "r", key, parse(t, `{"value":"v"}`)),
	} {
		if _, err := to.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{w}}); fabric.CodeOf(err) != fabric.BadKey {
			t.Errorf("%s %s: %v", w.Key, w.Document, err)
		}
	}
	if commit(t, to, fabric.NewWrite(fabric.Remove, "r", key, value.Value{})); mustRedis(t, to, "r", "EXISTS s;DBSIZE") != "0 5" {
		t.Error("the removal of its document has left the key")
	}
}

func TestIndexesAndFeedsSeeRedisKeys(t *testing.T) {
	t.Parallel()
	f := openRedis(t)
	var found fabric.Index
	if err := f.SchemaUpdate(t.Context(), fabric.CreateIndex("r", fabric.IndexSpec{Name: "by_key", Type: "persistent", Fields: []string{"key"}}, &found)); err != nil {
		t.Fatal(err)
	}
	feed, err := fabric.NewOrderedFeed(f, "start", "r")
	if err != nil {
		t.Fatal(err)
	}
	for _, script := range []string{"FILL big 1100", "DEL big;INCRBY n 2", "DEL n;HSET h f v"} {
		mustRedis(t, f, "r", script)
	}
	v := f.View()
	defer func() { _ = v.Close() }()
	coll, _ := v.Collection("r")
	checkCollection(t, v, "here", coll)
	f.SetStable(f.Seen())
	f.SetWatermark(f.Seen().Newest())
	var told []string
	for range 3 {
		m, err := feed.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, ch := range m.Changes[max(len(m.Changes)-2, 0):] {
			told = append(told, fmt.Sprint(ch.Type, " ", ch.Operations[0].Value.Without("member").With("removesPrefix", value.Null())))
		}
	}
	want := `write {"increment":"2","key":"n","removesPrefix":null,"type":"string"}`
	if len(told) != 6 || !strings.HasPrefix(told[2], "remove") || told[3] != want || !strings.HasPrefix(told[4], "remove") {
		t.Errorf("the ordered feed tells %q", told)
	}
}

func TestSalvageKeepsTheMeaningOfRedisCommands(t *testing.T) {
	t.Parallel()
	w := newSalvageFixture(t)
	w.onBoth(func(f *fabric.Fabric) { create(t, f, "r", nil) })
	mustRedis(t, w.evicted, "r", "GET nothing")
	after := w.evicted.Seen().Newest()
	for _, script := range []string{"INCRBY n 2;SET limit 0 NX;INCR limit;SET mine a;SET both a;SADD s a;RPUSH l a;ZINCRBY z 0.5 m;FILL big 1100;SET t 1 EXAT 4000000000",
		"SET kept 1;EXPIRE kept 1000;SADD keptset a;EXPIRE keptset 1000",
		"INCRBY n 3;SET mine b;DEL big;SET gone a", "DEL gone;DEL both"} {
		mustRedis(t, w.evicted, "r", script)
	}
	mustRedis(t, w.survivor, "r", "INCRBY n 10;SET limit 0 NX;INCR limit;SET both theirs;SADD s b;RPUSH l b;ZINCRBY z 1 m;SADD big m1 theirs;SET t 1 EXAT 4000000009")
	mustRedis(t, w.survivor, "r", "SET kept 1;SADD keptset b;EXPIRE keptset 5;PERSIST keptset")
	for range 2 { // a repeat changes nothing
		w.recommitAfter(after)
		const read, want = "MGET n limit mine both gone;SMEMBERS s;LLEN l;ZSCORE z m;SMEMBERS big;EXPIRETIME t;TTL kept;TTL keptset",
			"[15 2 b theirs nil] [a b] 2 1.5 [m1 theirs] 4000000009 -1 -1"
		if got := mustRedis(t, w.survivor, "r", read); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	if got := w.conflicts(); strings.Count(got, "\n") != 2 || !strings.Contains(got, `{"key":"both","type":"string","value":"a"}`) || !strings.Contains(got, `"removes"`) {
		t.Errorf("the conflicts are %s", got)
	}
}

func TestWaitersWakeInTheirOrder(t *testing.T) {
	t.Parallel()
	f := openRedis(t)
	first, second := f.Keys().NewWaiter("r", []string{"jobs"}, rediskey.List, 1), f.Keys().NewWaiter("r", []string{"jobs"}, rediskey.List, 2)
	defer second.Close()
	second.Block(true)
	first.Block(true)
	mustRedis(t, f, "r", "RPUSH jobs a b")
	if len(first.Ready()) != 1 || len(second.Ready()) != 0 {
		t.Error("the push must wake the first waiter alone")
	}
	if first.Close(); len(second.Ready()) != 1 {
		t.Error("the first waiter must wake the second")
	}
}
