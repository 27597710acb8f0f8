package redis

import "github.com/selvedge-db/selvedge/crdt/rediskey"

// A script, or an EXEC after WATCH, relies on having its keys for itself. It claims those that it changes, so that a merging collection
// can report a rival at another location. A script that only counts, as many rate limiters do, claims nothing: increments add up.

// scriptReads has the keys whose values the commands of a script have returned to it.
type scriptReads struct {
	isReading bool // the current command writes nothing; INCR reads its value too
	keys      map[string]bool
}

// note accepts a nil receiver.
func (s *scriptReads) note(key string) {
	if s == nil || !s.isReading {
		return
	}
	if s.keys == nil {
		s.keys = map[string]bool{}
	}
	s.keys[key] = true
}

// noteChange claims a key if its change is a decision. counts says that the change starts or increments a counter.
func (k *keyspace) noteChange(key string, counts bool) {
	x := k.execution
	if k.script != nil && (!counts || k.script.keys[key]) || x.watch != nil && x.watch.Has(x.Collection, key) {
		k.Claim(key, rediskey.None, "", "")
	}
}

// Remove implements redis.Keyspace.
func (k *keyspace) Remove(key string, t rediskey.Type, member string) bool {
	removed := k.Keyspace.Remove(key, t, member)
	if removed {
		k.noteChange(key, false)
	}
	return removed
}

// Delete implements redis.Keyspace.
func (k *keyspace) Delete(key string) bool {
	if (k.script != nil || k.execution.watch != nil) && k.Type(key) != rediskey.None {
		k.noteChange(key, false)
	}
	return k.Keyspace.Delete(key)
}
