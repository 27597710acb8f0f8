package access

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/value"
)

// records reads and caches the documents of users, API keys, roles and tenants. They live in the system fabric, which every location holds.
type records struct {
	system   *fabric.Fabric
	cache    cache
	removing waitlock.RWMutex // shared by removals, so that a creation can wait for their last commits
}

// collections creates the named collections if they do not exist.
func (r *records) collections(ctx context.Context, names ...string) error {
	for _, name := range names {
		if err := reserved.Ensure(ctx, r.system, name); err != nil {
			return fmt.Errorf("collection %s: %w", name, err)
		}
	}
	return nil
}

func (r *records) commit(ctx context.Context, w fabric.Write) error {
	_, err := r.system.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{w}})
	return err
}

// read returns one document of the system fabric with its versions applied. A removed record is not found.
func (r *records) read(collection, key string) (value.Value, bool, error) {
	stored, err := r.readStored(collection, key)
	if err != nil || isRemoved(collection, stored.content) {
		return value.Null(), false, err
	}
	return withVersionsApplied(stored.content), true, nil
}

// storedRecord is a document as the fabric has it.
type storedRecord struct {
	content value.Value // null if there is none
	stamp   clock.Stamp
	rev     string
}

func (r *records) readStored(collection, key string) (storedRecord, error) {
	v := r.system.View()
	defer closeView(v)
	doc, found, err := v.Get(collection, key)
	if err != nil || !found {
		switch fabric.CodeOf(err) {
		case fabric.CollectionNotFound, fabric.BadKey:
			err = nil // the collection has not replicated yet, or no document can have that key
		}
		return storedRecord{}, err
	}
	content, err := doc.Value()
	return storedRecord{content, doc.Stamp, doc.Rev()}, err
}

// scan visits a tenant's documents in key order. An empty tenant means all tenants.
func (r *records) scan(collection, tenant string, visit func(value.Value)) error {
	if tenant == "" {
		return r.scanPrefix(collection, "", visit)
	}
	return r.scanPrefix(collection, tenant+":", visit)
}

// scanPrefix visits the documents whose keys have a prefix, in the form that read returns.
func (r *records) scanPrefix(collection, prefix string, visit func(value.Value)) error {
	return r.scanStored(collection, prefix, func(doc value.Value) {
		if !isRemoved(collection, doc) {
			visit(withVersionsApplied(doc))
		}
	})
}

func (r *records) scanStored(collection, prefix string, visit func(value.Value)) error {
	v := r.system.View()
	defer closeView(v)
	const page = 500
	after := prefix
	for {
		docs, err := v.Scan(collection, after, page, false)
		if fabric.CodeOf(err) == fabric.CollectionNotFound {
			return nil
		}
		if err != nil {
			return err
		}
		for _, d := range docs {
			if !strings.HasPrefix(d.Key, prefix) {
				return nil
			}
			content, err := d.Value()
			if err != nil {
				return err
			}
			visit(content)
			after = d.Key
		}
		if len(docs) < page {
			return nil
		}
	}
}

// closeView releases a view. An error would not invalidate what was read.
func closeView(v *fabric.View) { _ = v.Close() }

// findUser reads a user through the cache. It returns nil if there is none.
func (r *records) findUser(tenant, name string) (*user, error) {
	var buf [96]byte
	cacheKey := append(append(append(buf[:0], tenant...), ':'), name...)
	r.cache.mu.RLock()
	u, generation := r.cache.users[string(cacheKey)], r.cache.generation
	r.cache.mu.RUnlock()
	if u != nil {
		return u, nil
	}
	key := string(cacheKey)
	doc, found, err := r.read(usersCollection, key)
	if err != nil || !found {
		return nil, err
	}
	if u, err = r.parseUser(doc); err != nil {
		return nil, err
	}
	r.cache.keep(generation, func() { r.cache.users[key] = u })
	return u, nil
}

// findKey reads an API key through the cache. It returns nil if there is none.
func (r *records) findKey(tenant, id string) (*apiKey, error) {
	var name [96]byte
	cacheKey := append(append(append(name[:0], tenant...), ':'), id...)
	r.cache.mu.RLock()
	k, generation := r.cache.keys[string(cacheKey)], r.cache.generation
	r.cache.mu.RUnlock()
	if k != nil {
		return k, nil
	}
	key := string(cacheKey)
	doc, found, err := r.read(keysCollection, key)
	if err != nil || !found {
		return nil, err
	}
	k = keyOf(doc)
	r.cache.keep(generation, func() { r.cache.keys[key] = k })
	return k, nil
}

// cache holds what was read from the system fabric, until it changes.
type cache struct {
	mu           sync.RWMutex
	generation   uint64 // counts invalidations, so that a read that raced with one is not cached
	users        map[string]*user
	keys         map[string]*apiKey
	tenants      map[string]*Tenant
	rights       map[rightsKey]cachedRights
	emails       map[string]userName // users by emailKey; nil until it is loaded
	secret       []byte              // signs tokens; nil until it is loaded
	plansVersion atomic.Uint64       // counts invalidations that may affect tenants' limits (their plans)
}

// maxCacheEntries bounds the cached users, keys and tenants. The whole cache is reset when one of these maps exceeds it.
const maxCacheEntries = 100_000

func (c *cache) reset() {
	c.users, c.keys, c.secret = make(map[string]*user), make(map[string]*apiKey), nil
	c.emails, c.rights, c.tenants = nil, make(map[rightsKey]cachedRights), make(map[string]*Tenant)
	c.generation++
}

// drop invalidates the entries that depend on a changed document. An empty key invalidates all entries.
func (c *cache) drop(collection, key string) {
	if collection != usersCollection && collection != keysCollection && collection != rolesCollection && collection != reserved.Fabrics {
		defer c.plansVersion.Add(1)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.generation++
	switch {
	case key == "" || len(c.users) > maxCacheEntries || len(c.keys) > maxCacheEntries || len(c.tenants) > maxCacheEntries:
		c.reset()
	case collection == usersCollection && strings.HasSuffix(key, ":"+RootUser):
		// parseUser consults a tenant's root user to suspend users left from an earlier tenant of the same name, so all of them may be stale.
		tenant := strings.TrimSuffix(key, ":"+RootUser)
		maps.DeleteFunc(c.users, func(_ string, u *user) bool { return u.Tenant == tenant })
		maps.DeleteFunc(c.rights, func(entry rightsKey, _ cachedRights) bool { return entry.id.Tenant == tenant })
		c.emails = nil
	case collection == usersCollection:
		delete(c.users, key)
		c.emails = nil
		maps.DeleteFunc(c.rights, func(entry rightsKey, _ cachedRights) bool { return entry.id.Tenant+":"+entry.id.User == key })
	case collection == keysCollection:
		delete(c.keys, key)
		maps.DeleteFunc(c.rights, func(entry rightsKey, _ cachedRights) bool { return entry.id.Tenant+":"+entry.id.KeyID == key })
	case collection == rolesCollection, collection == configCollection && strings.HasPrefix(key, roleStatePrefix),
		collection == reserved.Fabrics: // a new fabric can make roles and grants stale
		clear(c.rights)
	case collection == tenantsCollection:
		delete(c.tenants, key)
		c.emails = nil
	default:
		c.secret = nil
	}
}

// keep calls store unless the cache was invalidated since generation was read.
func (c *cache) keep(generation uint64, store func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.generation == generation {
		if len(c.users) > maxCacheEntries || len(c.keys) > maxCacheEntries || len(c.tenants) > maxCacheEntries {
			c.reset()
		}
		store()
	}
}
