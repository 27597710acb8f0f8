package fabric

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/value"
)

// The upper layers make and send the keyspace events of Redis. The fabric stores their setting, and tells them of commits and expiries.

// RedisSettings is a system collection with the one document {"_key": "events", "flags": TEXT}.
const RedisSettings = "_system.redissettings"

const eventFlagsKey = "events"

// ExpiredKey is a key that a commit has removed because of its expiry.
type ExpiredKey struct {
	Name string
	AtMs int64
}

// ExpiryListener gets the expired keys that this location has removed in the background. It runs like KeyWrite.Committed.
type ExpiryListener func(ctx context.Context, collection string, keys []ExpiredKey, receipt Receipt)

// keyEvents caches the setting, which each write needs.
type keyEvents struct {
	observing sync.Once
	changes   atomic.Uint64 // of RedisSettings
	cached    atomic.Pointer[cachedEventFlags]
	onExpiry  atomic.Pointer[ExpiryListener]
}

type cachedEventFlags struct {
	changes uint64 // before the flags were read
	flags   string
}

func (e *keyEvents) observe(r *changelog.Record) {
	if settings := (collectionWatch{collection: RedisSettings}); r == nil || settings.isAffectedBy(r) {
		e.changes.Add(1)
	}
}

// EventFlags returns the setting of keyspace events as this location has it.
func (k *Keys) EventFlags(ctx context.Context) (string, error) {
	f, e := k.fabric, &k.events
	if _, exists := f.Collection(RedisSettings); !exists {
		return "", nil
	}
	e.observing.Do(func() { f.Observers().Add(e.observe) })
	changes := e.changes.Load()
	if cached := e.cached.Load(); cached != nil && cached.changes == changes {
		return cached.flags, nil
	}
	doc, found, err := f.Get(ctx, RedisSettings, eventFlagsKey)
	if err != nil {
		return "", err
	}
	read := &cachedEventFlags{changes: changes}
	if found {
		field, _ := value.Lazy(doc.Text).Get("flags")
		read.flags = field.Str()
	}
	e.cached.Store(read)
	return read.flags, nil
}

// SetEventFlags stores the setting for all locations. RedisSettings must exist.
func (k *Keys) SetEventFlags(ctx context.Context, flags string) (Receipt, error) {
	write := NewWrite(Upsert, RedisSettings, eventFlagsKey, value.Object(value.Member{Name: "flags", Value: value.String(flags)}))
	return k.fabric.Commit(ctx, Transaction{Writes: []Write{write}})
}

// OnExpiry replaces the listener.
func (k *Keys) OnExpiry(listener ExpiryListener) { k.events.onExpiry.Store(&listener) }

// removeExpired commits a batch of removals, and tells the listener.
func (k *Keys) removeExpired(ctx context.Context, batch *ExpiredKeys) (Receipt, error) {
	return k.Write(ctx, batch.Collection, KeyWrite{Run: batch.Remove, Committed: func(receipt Receipt) {
		if listener := k.events.onExpiry.Load(); listener != nil && len(batch.removed) > 0 {
			(*listener)(ctx, batch.Collection, batch.removed, receipt)
		}
	}})
}

// ExpiredAt returns the expiry of a key that has expired and is still stored, or 0.
func (t *KeyTx) ExpiredAt(key string) int64 {
	if k := t.key(key); t.hasExpired(k) && t.typeOf(k) != rediskey.None {
		return k.own.now.ExpiresMs
	}
	return 0
}

// announce passes the outcome of a write to its Committed.
func (w *KeyWrite) announce(receipt Receipt, err error) {
	if err == nil && w.Committed != nil {
		w.Committed(receipt)
	}
}
