package fabric_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/redis"
	"github.com/selvedge-db/selvedge/value"
)

var _ redis.Keyspace = (*fabric.KeyTx)(nil)

func newRedisPlanet(t *testing.T, seed uint64, n int) *planet {
	p := &planet{t: t, rng: rand.New(rand.NewPCG(seed, 1))}
	for i := range n {
		r := newReplica(t, fmt.Sprint("r", i+1), seed*100+uint64(i))
		r.limits = fabric.Limits{TruncateDocs: 1 + int(seed%2)*1000} // every other planet defers truncations
		r.open()
		p.all = append(p.all, r)
	}
	p.all[0].found()
	p.all[0].mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: fabric.RedisMarker, Type: 2, System: true}, nil))
	p.all[0].mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "r", Type: 2}, nil))
	p.all[0].join(p.all[1:]...)
	return p
}

// runScript runs commands that semicolons separate, and returns their replies. "FILL key n" adds n members to a set.
func runScript(tx *fabric.KeyTx, script string) (replies []string) {
	for line := range strings.SplitSeq(script, ";") {
		args := strings.Fields(line)
		if args[0] == "FILL" {
			n, _ := strconv.Atoi(args[2])
			for args = []string{"SADD", args[1]}; n > 0; n-- {
				args = append(args, fmt.Sprint("m", n))
			}
		}
		command, reply := redis.Check(args)
		if command != nil {
			reply = command.Run(tx, args)
		}
		replies = append(replies, showReply(reply))
	}
	return replies
}

func showReply(r redis.Reply) string {
	switch r.Kind {
	case redis.KindNull, redis.KindNullArray:
		return "nil"
	case redis.KindInteger:
		return strconv.FormatInt(r.Int, 10)
	case redis.KindArray, redis.KindSet, redis.KindMap, redis.KindPairs:
		items := make([]string, len(r.Items))
		for i := range r.Items {
			items[i] = showReply(r.Items[i])
		}
		return fmt.Sprint(items)
	}
	return r.Text
}

// writeKeys commits a transaction in the open group.
func (r *replica) writeKeys(run func(*fabric.KeyTx) error) {
	r.t.Helper()
	for {
		p, err := r.core.PrepareKeys("r", r.wall, run)
		if err == nil && !p.Empty() {
			r.core.Begin()
			_, err = r.core.Sequence(p, r.wall)
		}
		switch {
		case err == nil:
			return
		case errors.Is(err, clock.ErrCeiling):
			r.renew()
		case errors.Is(err, sequencer.ErrStale):
			r.seal()
		default:
			r.t.Fatalf("%s: %v", r.name, err)
		}
	}
}

func (r *replica) redis(script string) string {
	r.t.Helper()
	var replies []string
	r.writeKeys(func(tx *fabric.KeyTx) error {
		replies = runScript(tx, script)
		return nil
	})
	r.seal()
	r.sync()
	return strings.Join(replies, " ")
}

func TestRedisMergeTable(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ before, earlier, later, read, want, lost string }{
		{"", "SET k a", "SET k b", "GET k", "b", `"value":"a"`},
		{"HSET k f 0", "HSET k f a", "HSET k f b g c", "HGETALL k", "[f b g c]", `"value":"a"`},
		{"", "ZADD k 1 m", "ZADD k 2 m", "ZSCORE k m;ZCARD k", "2 1", `"score":1`},
		{"ZADD k 1 m", "ZADD k GT 100 m", "ZADD k GT 50 m", "ZSCORE k m", "100", ""},
		{"", "ZADD k LT -inf m 9 n", "ZADD k LT 5 m 2 n", "ZRANGE k 0 -1 WITHSCORES", "[m -inf n 2]", ""},
		{"", "ZADD k GT 100 m", "ZADD k 50 m", "ZSCORE k m", "100", `"score":50`},
		{"", "ZADD k 100 m", "ZADD k GT 50 m", "ZSCORE k m", "100", ""},
		{"ZADD k 5 m", "ZADD k GT 9 m", "ZADD k LT 2 m", "ZSCORE k m", "2", `"score":9`},
		{"ZADD k 5 m", "ZADD k GT 9 m", "ZREM k m;ZADD k GT 1 m", "ZSCORE k m", "9", ""},
		{"ZADD k 5 m", "ZADD k GT 9 m", "ZADD k GT 6 m;ZINCRBY k 2 m", "ZSCORE k m", "11", ""},
		{"SET k x", "APPEND k a", "APPEND k b", "GET k", "xb", `"value":"xa"`},
		{"RPUSH k x", "LSET k 0 a", "LSET k 0 b", "LRANGE k 0 -1", "[b]", `"value":"a"`},
		{"", "INCR k", "INCRBY k 2", "GET k", "3", ""},
		{"", "SET k 10", "INCRBY k 2", "GET k", "12", ""},
		{"", "SET k 0 NX;INCR k", "SET k 0 NX;INCR k", "GET k", "2", ""},
		{"SET k 0.1", "INCRBYFLOAT k 0.2", "INCRBYFLOAT k 1e-10", "GET k", "0.3000000001", ""},
		{"SET k 9223372036854775806", "INCR k", "INCR k", "GET k;INCR k", "9223372036854775808 ERR value is not an integer or out of range", ""},
		{"", "HINCRBY k f 1", "HINCRBY k f 2", "HGET k f;HLEN k", "3 1", ""},
		{"ZADD k 5 m", "ZINCRBY k 2 m", "ZREM k m", "ZSCORE k m", "2", ""},
		{"INCRBY k 5", "INCR k", "DEL k", "GET k", "1", ""},
		{"SET k a", "SET k b", "DEL k", "GET k", "b", ""},
		{"SADD k a b", "SADD k a", "SREM k a", "SMEMBERS k", "[a b]", ""},
		{"SADD k a;SET j 1", "SADD k b", "FLUSHDB", "SMEMBERS k;DBSIZE", "[b] 1", ""},
		{"FILL k 1500", "SADD k m7 new", "DEL k", "SMEMBERS k", "[m7 new]", ""},
		{"FILL k 1500", "SREM k m1", "DEL k;SADD k m1", "SMEMBERS k", "[m1]", ""},
		{"RPUSH k x y", "RPUSH k a;LINSERT k BEFORE y 1", "RPUSH k b;LINSERT k BEFORE y 2", "LLEN k;LINDEX k 0;LINDEX k 3", "6 x y", ""},
		{"RPUSH k x y", "LPOP k", "RPOP k", "EXISTS k", "0", ""},
		{"SET k a", "EXPIREAT k 5000000000", "EXPIREAT k 4000000000", "EXPIRETIME k", "5000000000", ""},
		{"SADD k a;EXPIRE k 100", "PERSIST k", "EXPIRE k 500", "TTL k", "-1", ""},
		{"SET k a", "SET k a", "EXPIRE k 500", "TTL k", "-1", ""},
		{"SET k 1", "EXPIREAT k 4000000000", "INCR k", "GET k;EXPIRETIME k", "2 4000000000", ""},
		{"SET k 1 EXAT 4000000000", "INCR k", "DEL k", "GET k;EXPIRETIME k", "1 4000000000", ""},
		{"SADD k a;EXPIREAT k 4000000000", "SADD k b", "DEL k", "SMEMBERS k;EXPIRETIME k", "[b] 4000000000", ""},
		{"SADD k a b;EXPIRE k 100", "SREM k a", "SREM k b", "EXISTS k;DBSIZE;SADD k c;TTL k", "0 0 1 -1", ""},
		{"", "SET k text", "INCRBY k 7", "GET k", "text", `"value":"7"`},
		{"", "RPUSH k element", "HSET k f v", "TYPE k;HDEL k f;EXISTS k", "hash 1 0", `"value":"element"`},
		{"", "INCR k", "SADD k member", "TYPE k;DBSIZE", "string 1", `"member":"member"`},
	} {
		p := newRedisPlanet(t, 1, 2)
		a, b := p.all[0], p.all[1]
		if c.before != "" {
			a.redis(c.before)
		}
		exchange(p.all)
		a.redis(c.earlier)
		b.wall += 10
		b.redis(c.later)
		p.finish()
		for _, r := range p.all {
			records, _, err := r.core.Conflicts("", "", 10)
			lost := ""
			for _, record := range records {
				if lost += string(value.AppendJSON(nil, record.Lost.Value)); record.Lost.Stamp.Origin == record.Kept.Stamp.Origin {
					t.Errorf("%s against %s: both sides of the conflict are of one location", c.earlier, c.later)
				}
			}
			if got := r.redis(c.read); err != nil || got != c.want || !strings.Contains(lost, c.lost) || c.lost == "" && lost != "" {
				t.Errorf("%s | %s against %s, at %s: %s gives %s, want %s; lost %s, want %s; %v", c.before, c.earlier, c.later, r.name, c.read, got, c.want, lost, c.lost, err)
			}
		}
	}
}

func TestRemovalTakesThePartOfASumThatItSaw(t *testing.T) {
	t.Parallel()
	p := newRedisPlanet(t, 1, 2)
	a, b := p.all[0], p.all[1]
	a.redis("INCRBY k 1;ZINCRBY z 0.1 m")
	exchange(p.all)
	a.redis("INCRBY k 20;ZINCRBY z 2 m")
	a.redis("INCRBY k 300")
	b.redis("DEL k")
	b.redis("ZREM z m")
	p.finish()
	if got := a.redis("GET k;ZSCORE z m"); got != "320 2" {
		t.Errorf("the sums are %s", got)
	}
}

func (p *planet) randomCommand() string {
	pick := func(words ...string) string { return words[p.rng.IntN(len(words))] }
	command := pick("SET K V", "SET K V PX 2000", "INCR K", "INCRBYFLOAT K 0.1", "DEL K", "PEXPIRE K 3000", "PERSIST K", "HSET K V V", "HINCRBY K V 2", "HDEL K V",
		"SADD K V", "SREM K V", "ZADD K 1 V", "ZADD K GT S V", "ZADD K LT S V",
		"ZINCRBY K 0.5 V", "ZPOPMIN K", "RPUSH K V", "LPUSH K V", "LPOP K", "LINSERT K BEFORE 1 V", "RENAME K k0", "APPEND K V",
		"SET K V NX PX 1000", "SPOP K", "RPOPLPUSH K k0")
	switch n := p.rng.IntN(400); {
	case n < 4:
		command = "FLUSHDB"
	case n == 4:
		command = "FILL K 1100"
	}
	return strings.NewReplacer(" K", " "+p.key(), " V", " "+pick("1", "2", "x"), " S", " "+pick("-1", "2", "3", "inf")).Replace(command)
}

func (p *planet) redisStep() {
	r := p.all[p.rng.IntN(len(p.all))]
	r.wall += int64(p.rng.IntN(300))
	switch n := p.rng.IntN(100); {
	case n < 50:
		for range 1 + p.rng.IntN(3) { // in one group
			script := p.randomCommand() + ";" + p.randomCommand()
			r.writeKeys(func(tx *fabric.KeyTx) error { runScript(tx, script); return nil })
		}
		r.seal()
		r.sync()
	case n < 85:
		if o := p.all[p.rng.IntN(len(p.all))]; r != o {
			r.pull(o, p.all[p.rng.IntN(len(p.all))].self, 1+p.rng.IntN(20))
		}
	case n < 96:
		if r != p.all[len(p.all)-1] { // the last one never folds
			r.learn(p.all)
		}
		r.upkeep()
		r.removeExpiredKeys()
	case n < 98:
		r.do(func() error { _, err := r.core.Truncate("r", r.wall); return err })
	default:
		r.crash()
	}
}

func (r *replica) removeExpiredKeys() {
	batch, err := r.core.ExpiredKeys(r.wall)
	if err != nil {
		r.t.Fatal(err)
	}
	if batch != nil {
		r.writeKeys(batch.Remove)
		r.seal()
		r.sync()
	}
}

// checkKeys compares the sizes and types that commands see with the documents.
func (r *replica) checkKeys() (keys int) {
	v := r.core.NewView(r.wall)
	defer func() { _ = v.Close() }()
	err := v.ReadKeys("r", func(tx *fabric.KeyTx) error {
		sizes, expired := map[string]map[rediskey.Type]int64{}, map[string]bool{}
		err := v.Each("r", "", false, func(d fabric.Document) bool {
			c, err := rediskey.ParseContent(d.Text)
			if err != nil || string(c.ID().AppendKey(nil)) != d.Key {
				r.t.Fatalf("%s: %s is %s: %v", r.name, d.Key, d.Text, err)
			}
			if expired[c.Key] = expired[c.Key] || c.ExpiresMs != 0 && c.ExpiresMs <= tx.NowMs(); c.HasValue && !expired[c.Key] {
				if sizes[c.Key] == nil {
					sizes[c.Key] = map[rediskey.Type]int64{}
				}
				sizes[c.Key][c.Type]++
			}
			return true
		})
		tx.ScanKeys(0, 100, func(key string, typ rediskey.Type) {
			if keys++; len(sizes[key]) == 0 || slices.Min(slices.Collect(maps.Keys(sizes[key]))) != typ || typ != rediskey.String && tx.Size(key) != sizes[key][typ] {
				r.t.Fatalf("%s: %s is a %s of %d, its documents are %v", r.name, key, typ, tx.Size(key), sizes[key])
			}
		})
		if keys != len(sizes) || tx.KeyCount() != int64(keys) {
			r.t.Fatalf("%s: %d keys are listed and %d counted, the documents are %v", r.name, keys, tx.KeyCount(), sizes)
		}
		return err
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return keys
}

// The simulator checks the values. This test adds truncations, which it does not model for keys.
func TestRedisKeysConverge(t *testing.T) {
	t.Parallel()
	keys := 0
	for seed := range uint64(testsize.Of(20, 600)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			p := newRedisPlanet(t, seed, 3)
			for i := range 200 {
				if p.redisStep(); i%20 == 0 {
					p.all[i/20%3].checkKeys()
				}
			}
			p.finish()
			for _, r := range p.all {
				keys += r.checkKeys()
			}
		})
	}
	if keys == 0 {
		t.Error("no run ended with a key")
	}
}

func TestExpiredKeysLeaveNothing(t *testing.T) {
	t.Parallel()
	p := newRedisPlanet(t, 1, 2)
	anchor, other := p.all[0], p.all[1]
	other.redis("SET s v PX 500;FILL big 1200;PEXPIRE big 500;RPUSH l a;PEXPIRE l 500;SET extended v PX 500")
	exchange(p.all)
	other.redis("PERSIST extended")
	anchor.wall += 5000
	anchor.renew()
	anchor.learn(p.all)
	anchor.removeExpiredKeys()
	key := string(rediskey.Names{Key: "s", Type: rediskey.String}.ID().AppendKey(nil))
	if _, stored, _, err := anchor.core.Get("r", key, other.wall); !stored || err != nil { // by a clock before the expiry
		t.Fatal("a key was removed before the watermark had passed its expiry")
	}
	other.wall += 5000
	for range 6 {
		for _, r := range p.all {
			exchange(p.all)
			r.renew()
			r.learn(p.all)
			r.removeExpiredKeys()
			r.upkeep()
		}
	}
	for _, r := range p.all {
		v := r.core.NewView(r.wall)
		ground, records := v.Ground(), 0
		coll, _ := v.Collection("r")
		for _, space := range [][]byte{ground.Keys.DocumentSpace(coll.Number), ground.Keys.RedisSpace(coll.Number)} {
			it, err := ground.Reader.Scan(space, append(slices.Clone(space), 0xff))
			if err != nil {
				t.Fatal(err)
			}
			for ; it.Next(); records++ {
				if codec.RecordOfKey(it.Value()) && !codec.RecordSettled(it.Value()) {
					t.Errorf("%s: %q is not folded", r.name, it.Key())
				}
			}
			_ = it.Close()
		}
		_ = v.Close()
		if got := r.redis("KEYS *"); got != "[extended]" || records != 3 { // its document, its head and the count
			t.Errorf("%s has the keys %s in %d records", r.name, got, records)
		}
	}
}
