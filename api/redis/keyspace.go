package redis

import (
	"cmp"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/redis"
)

const flushOperation = "truncateCollection"

// keyspace applies the rights and limits that depend on what a command does, so that they also hold within scripts.
type keyspace struct {
	redis.Keyspace
	execution *execution
	err       error
	readBytes int64 // by the current command, which may hold all of them in memory
	shrinks   bool  // the current command writes only what it keeps
	flushed   bool
	script    *scriptReads // nil outside of a script
}

func (k *keyspace) fail(err error) { k.err = cmp.Or(k.err, err) }

// Err implements redis.Keyspace.
func (k *keyspace) Err() error { return cmp.Or(k.err, k.Keyspace.Err()) }

// count reports whether the command may read more.
func (k *keyspace) count(bytes int) bool {
	k.readBytes += int64(bytes)
	k.fail(k.execution.service.CheckReadBytes(k.readBytes))
	k.fail(k.execution.ctx.Err()) // the other writers of the collection may be waiting
	return k.err == nil
}

// Get implements redis.Keyspace.
func (k *keyspace) Get(key string, t rediskey.Type, member string) (string, bool) {
	if k.err != nil {
		return "", false
	}
	value, found := k.Keyspace.Get(key, t, member)
	k.count(len(value))
	k.script.note(key)
	return value, found
}

// Range implements redis.Keyspace.
func (k *keyspace) Range(key string, from int64, reverse bool, visit func(member, value string) bool) {
	k.script.note(key)
	k.Keyspace.Range(key, from, reverse, func(member, value string) bool { return k.count(len(member)+len(value)) && visit(member, value) })
}

// ScanMembers implements redis.Keyspace.
func (k *keyspace) ScanMembers(key string, cursor uint64, count int, visit func(member, value string)) uint64 {
	k.script.note(key)
	return k.Keyspace.ScanMembers(key, cursor, count, func(member, value string) {
		if k.count(len(member) + len(value)) {
			visit(member, value)
		}
	})
}

// ScanKeys implements redis.Keyspace.
func (k *keyspace) ScanKeys(cursor uint64, count int, visit func(key string, t rediskey.Type)) uint64 {
	if k.fail(checkOperations(k.execution.call, "exportCollection")); k.err != nil {
		return 0
	}
	return k.Keyspace.ScanKeys(cursor, count, func(key string, t rediskey.Type) {
		if k.count(len(key)) {
			visit(key, t)
		}
	})
}

// mayGrow fails at the tenant's storage limit, where removals still run.
func (k *keyspace) mayGrow() bool {
	if !k.shrinks {
		k.fail(k.execution.call.CheckStorage())
	}
	return k.err == nil
}

// Put implements redis.Keyspace.
func (k *keyspace) Put(key string, t rediskey.Type, member, value string) {
	if k.mayGrow() {
		k.noteChange(key, t == rediskey.String && value == "0") // that starts a counter
		k.Keyspace.Put(key, t, member, value)
	}
}

// PutScore implements redis.Keyspace.
func (k *keyspace) PutScore(key, member, score string, condition rediskey.Condition) {
	if k.mayGrow() {
		k.noteChange(key, false)
		k.Keyspace.PutScore(key, member, score, condition)
	}
}

// Increment implements redis.Keyspace.
func (k *keyspace) Increment(key string, t rediskey.Type, member, result string) {
	if k.mayGrow() {
		k.noteChange(key, true)
		k.Keyspace.Increment(key, t, member, result)
	}
}

// Insert implements redis.Keyspace.
func (k *keyspace) Insert(key string, index int64, value string) {
	if k.mayGrow() {
		k.noteChange(key, false)
		k.Keyspace.Insert(key, index, value)
	}
}

// Flush implements redis.Keyspace.
func (k *keyspace) Flush() {
	x := k.execution
	if !x.call.Rights.Collection(x.Collection).Right().Has(policy.Admin) {
		k.fail(api.AsError(policy.Missing(policy.Admin, x.Collection)))
	}
	if k.fail(checkOperations(x.call, flushOperation)); k.err == nil {
		k.flushed = true
		k.Keyspace.Flush()
	}
}
