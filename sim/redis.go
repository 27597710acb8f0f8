package sim

import (
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/redis"
	"github.com/selvedge-db/selvedge/sim/check"
)

// This workload runs Redis commands on a few keys at all locations. It notes what each command means, and compares what the locations
// show with check.KeyBook. With Config.strongKeys it also takes and counts locks in a strong collection.

const (
	keysName  = "keys"
	locksName = "locks"
	keyCount  = 6
)

// redisWork is the state of the workload.
type redisWork struct {
	book      check.KeyBook
	exchanges check.Exchanges
	serial    int // makes values unique
}

func (w *world) redisCollections() []fabric.CollectionSpec {
	if !w.cfg.Redis {
		return nil
	}
	return []fabric.CollectionSpec{{Name: fabric.RedisMarker, Type: fabric.DocumentCollection, System: true},
		{Name: keysName, Type: fabric.DocumentCollection}, {Name: locksName, Type: fabric.DocumentCollection}}
}

func redisMutants() []Mutant {
	merge := []check.Property{check.Merge}
	return []Mutant{
		{"later-del-wins", "the removal of a Redis key also takes earlier writes that it has not seen", merge},
		{"dropped-sadd", "the addition of a member that a set has already is no write", merge},
		{"lost-expiry", "a write of a Redis key does not repeat its expiry, so a survivor of a removal loses it", merge},
	}
}

func (w *world) planRedis() {
	if !w.cfg.Redis {
		return
	}
	w.redis.book = check.KeyBook{}
	rng := w.rng.split()
	var tick func()
	tick = func() {
		if sites := w.writable(); len(sites) > 0 {
			s := pick(&rng, sites)
			switch s.checkKeys(); {
			case w.healed || rng.chance(10):
				s.removeExpiredKeys()
			case w.cfg.strongKeys && rng.chance(40):
				s.exchange(&rng)
			default:
				s.runCommands(w.redis.randomCommand(&rng), w.redis.randomCommand(&rng))
			}
		}
		if !w.healed || w.now < w.cfg.Duration.Microseconds()+restAfter/2 {
			w.after(w.shared(&rng, 10_000, 120_000), tick)
		}
	}
	w.after(600_000, tick)
}

// randomCommand mostly uses a key for one type, so that few commands are refused.
func (r *redisWork) randomCommand(rng *random) []string {
	byType := [keyCount][]string{
		{"SET K U", "SET K 7", "SET K U PX 4000", "INCR K", "APPEND K x"},
		{"INCR K", "INCRBYFLOAT K 0.1", "DECRBY K 3", "SET K 0 NX PX 5000"},
		{"HSET K M U", "HINCRBY K M 2", "HDEL K M", "HSET K M 1"},
		{"SADD K M", "SADD K M", "SREM K M", "SPOP K"},
		{"ZADD K 1 M", "ZADD K GT S M", "ZADD K GT S M", "ZADD K LT S M", "ZINCRBY K 0.25 M", "ZINCRBY K 2 M", "ZREM K M", "ZPOPMAX K"},
		{"RPUSH K U", "LPUSH K U", "LPOP K", "RPOP K"},
	}
	key := rng.below(keyCount)
	commands := byType[key]
	switch {
	case rng.chance(0.5):
		commands = []string{"FLUSHDB"}
	case rng.chance(25):
		commands = []string{"DEL K", "DEL K", "PEXPIRE K 3000", "PEXPIRE K 9000", "PERSIST K"}
	case rng.chance(5):
		commands = byType[rng.below(keyCount)]
	}
	r.serial++
	fill := strings.NewReplacer(" K", fmt.Sprint(" k", key), " M", fmt.Sprint(" m", rng.below(3)), " U", fmt.Sprint(" u", r.serial),
		" S", fmt.Sprint(" ", r.serial*7%20))
	return strings.Fields(fill.Replace(pick(rng, commands)))
}

func (s *site) runCommands(commands ...[]string) {
	var keys recordingKeys
	s.submit(&commit{
		done:  ignoreOutcome,
		judge: func(e *check.Entry) { s.w.redis.book.Record(e, keys.acts) },
		prepare: func() (*fabric.Prepared, error) {
			p, err := s.core.PrepareKeys(keysName, s.wall(), func(t *fabric.KeyTx) error {
				keys = recordingKeys{KeyTx: t, mutant: s.w.mutant}
				for _, args := range commands {
					command, _ := redis.Check(args)
					command.Run(&keys, args)
				}
				return nil
			})
			if err == nil {
				s.w.tamperKeys(p, keys.setsExpiry)
			}
			return p, err
		}})
}

// recordingKeys notes what the calls of commands mean.
type recordingKeys struct {
	*fabric.KeyTx
	mutant     string
	acts       []check.KeyAct
	setsExpiry bool
}

func (r *recordingKeys) note(verb check.KeyVerb, key string, typ rediskey.Type, member, value string) {
	r.acts = append(r.acts, check.KeyAct{Verb: verb, Key: key, Type: typ, Member: member, Value: value})
}

// noteWrite adds what every write means: an absent key loses its remains, and the expiry is repeated.
func (r *recordingKeys) noteWrite(verb check.KeyVerb, key string, typ rediskey.Type, member, value string) {
	if r.Type(key) == rediskey.None {
		r.note(check.KeyDelete, key, 0, "", "")
	}
	if r.note(verb, key, typ, member, value); r.ExpiresAt(key) != 0 {
		r.acts = append(r.acts, check.KeyAct{Verb: check.KeyExpire, Key: key, ExpiresMs: r.ExpiresAt(key)})
	}
}

func (r *recordingKeys) Put(key string, typ rediskey.Type, member, value string) {
	r.noteWrite(check.KeyPut, key, typ, member, value)
	if _, present := r.Get(key, typ, member); !present || typ != rediskey.Set || r.mutant != "dropped-sadd" {
		r.KeyTx.Put(key, typ, member, value)
	}
}

func (r *recordingKeys) PutScore(key, member, score string, condition rediskey.Condition) {
	r.noteWrite(check.KeyPut, key, rediskey.SortedSet, member, score)
	put := len(r.acts) - 1
	for r.acts[put].Verb != check.KeyPut {
		put--
	}
	r.acts[put].Direction = map[rediskey.Condition]int{rediskey.IfGreater: 1, rediskey.IfLess: -1}[condition]
	r.KeyTx.PutScore(key, member, score, condition)
}

func (r *recordingKeys) Increment(key string, typ rediskey.Type, member, result string) {
	amount, _ := new(big.Rat).SetString(result)
	if text, found := r.Get(key, typ, member); found {
		before, _ := new(big.Rat).SetString(text)
		amount.Sub(amount, before)
	}
	r.noteWrite(check.KeyIncrement, key, typ, member, amount.RatString())
	r.KeyTx.Increment(key, typ, member, result)
}

func (r *recordingKeys) Insert(key string, index int64, value string) {
	r.noteWrite(check.KeyPut, key, rediskey.List, value, value)
	r.KeyTx.Insert(key, index, value)
}

func (r *recordingKeys) Remove(key string, typ rediskey.Type, member string) bool {
	name := member
	if typ == rediskey.List {
		name, _ = r.Get(key, typ, member)
	}
	removed := r.KeyTx.Remove(key, typ, member)
	if removed {
		r.note(check.KeyRemove, key, typ, name, "")
	}
	if removed && r.Type(key) == rediskey.None {
		r.note(check.KeyDelete, key, 0, "", "")
	}
	return removed
}

func (r *recordingKeys) Delete(key string) bool {
	deleted := r.KeyTx.Delete(key)
	if deleted {
		r.note(check.KeyDelete, key, 0, "", "")
	}
	return deleted
}

func (r *recordingKeys) SetExpiry(key string, atMs int64) {
	r.acts, r.setsExpiry = append(r.acts, check.KeyAct{Verb: check.KeyExpire, Key: key, ExpiresMs: atMs}), true
	r.KeyTx.SetExpiry(key, atMs)
}

func (r *recordingKeys) Flush() {
	for key := range keyCount {
		r.note(check.KeyDelete, fmt.Sprint("k", key), 0, "", "")
	}
	r.KeyTx.Flush()
}

// tamperKeys makes the mistakes that change a log entry.
func (w *world) tamperKeys(p *fabric.Prepared, setsExpiry bool) {
	changes, err := codec.DecodeChanges(p.Body)
	if err != nil || w.mutant != "later-del-wins" && w.mutant != "lost-expiry" {
		return
	}
	for _, change := range changes {
		for i, op := range change.Ops {
			if w.mutant == "later-del-wins" && !op.Key.Writes() {
				change.Ops[i] = crdt.Op{Kind: crdt.OpUnset}
			} else if w.mutant == "lost-expiry" && !setsExpiry && op.Key.ExpiresMs != 0 {
				op.Key.ClearExpiry, op.Key.ExpiresMs = false, 0
			}
		}
	}
	p.Body = codec.AppendChanges(nil, changes)
	p.BodyHash = codec.BodyHash(p.Body)
}

// removeExpiredKeys does what the upkeep of a running fabric does.
func (s *site) removeExpiredKeys() {
	if !s.serves() || s.sealing {
		return
	}
	batch, err := s.core.ExpiredKeys(s.wall())
	if err != nil {
		s.broke("finding expired keys", err)
	}
	if batch == nil {
		return
	}
	s.submit(&commit{done: ignoreOutcome, judge: s.judgeExpiry,
		prepare: func() (*fabric.Prepared, error) { return s.core.PrepareKeys(batch.Collection, s.wall(), batch.Remove) }})
}

func (s *site) judgeExpiry(e *check.Entry) {
	for i := range keyCount {
		key := fmt.Sprint("k", i)
		document := string(rediskey.Names{Key: key, Type: rediskey.String}.ID().AppendKey(nil))
		if !slices.ContainsFunc(e.Changes, func(c codec.Change) bool { return c.Key == document }) {
			continue
		}
		if at := s.w.redis.book.State(key, e.Seen).ExpiresMs; at == 0 || at > e.Stamp.Time.Millis() {
			s.w.fail(check.Merge, s, "the key %s is removed at %d, and expires at %d", key, e.Stamp.Time.Millis(), at)
		}
		s.w.count.ExpiredKeys++
		s.w.redis.book.Record(e, []check.KeyAct{{Verb: check.KeyDelete, Key: key}})
	}
}

// checkKeys compares all keys, their sizes and their number with the book.
func (s *site) checkKeys() {
	if !s.w.cfg.Redis || !s.serves() {
		return
	}
	v := s.core.NewView(s.wall())
	defer func() { _ = v.Close() }()
	seen := s.w.ledger.Holding(v.Vector())
	s.w.report.Now = s.w.now
	err := v.ReadKeys(keysName, func(t *fabric.KeyTx) error {
		keys := int64(0)
		for i := range keyCount {
			key := fmt.Sprint("k", i)
			got, want := shownKey(t, key), s.w.redis.book.State(key, seen)
			if want.Type == rediskey.None || want.ExpiresMs != 0 && want.ExpiresMs <= t.NowMs() {
				want = check.KeyState{}
			} else {
				keys++
			}
			wrongSize := got.Type > rediskey.String && t.Size(key) != int64(len(want.Members))
			if t.Err() == nil && (got.Type != want.Type || got.ExpiresMs != want.ExpiresMs || !maps.Equal(got.Members, want.Members) || wrongSize) {
				s.w.fail(check.Merge, s, "the key %s shows %v and has the size %d, must show %v", key, got, t.Size(key), want)
			}
		}
		if n := t.KeyCount(); n != keys && t.Err() == nil {
			s.w.fail(check.Merge, s, "it counts %d keys, must count %d", n, keys)
		}
		s.w.count.KeyReads += uint64(keys)
		return nil
	})
	if err != nil {
		s.broke("reading keys", err)
	}
}

func shownKey(t *fabric.KeyTx, key string) check.KeyState {
	shown := check.KeyState{Type: t.Type(key), ExpiresMs: t.ExpiresAt(key), Members: map[string]string{}}
	if text, found := t.Get(key, rediskey.String, ""); found {
		shown.Members[""] = check.ExactNumber(text)
	}
	t.Range(key, 0, false, func(member, value string) bool {
		if shown.Type == rediskey.List {
			member = value
		}
		shown.Members[member] = check.ExactNumber(value)
		return true
	})
	return shown
}

// exchange writes a strong key, and records what the command found and left.
func (s *site) exchange(rng *random) {
	r := &s.w.redis
	r.serial++
	key := pick(rng, []string{"lock", "queue"})
	args := pick(rng, [][]string{{"SETNX", key, fmt.Sprint(r.serial)}, {"INCR", key}, {"DEL", key}})
	if key == "queue" {
		args = pick(rng, [][]string{{"RPUSH", key, fmt.Sprint(r.serial)}, {"LPOP", key}})
	}
	e, snapshot := r.exchanges.Begin(key), uint64(0)
	s.submit(&commit{
		judge: func(*check.Entry) { e.Happened = true },
		done: func(ok bool, stamp clock.Stamp) {
			// A running fabric answers a refusal only when what it has read is durable.
			if ok && (!stamp.IsZero() || s.core.DurableNumber() >= snapshot) {
				e.Happened = true
				r.exchanges.End(e)
			}
		},
		prepare: func() (*fabric.Prepared, error) {
			p, err := s.core.PrepareKeys(locksName, s.wall(), func(t *fabric.KeyTx) error {
				command, _ := redis.Check(args)
				e.Before = describeKey(t, key)
				command.Run(t, args)
				e.After = describeKey(t, key)
				return nil
			})
			if err == nil {
				snapshot = p.Snapshot
			}
			return p, err
		}})
}

func describeKey(t *fabric.KeyTx, key string) string {
	return strings.Join(slices.Sorted(maps.Values(shownKey(t, key).Members)), " ")
}
