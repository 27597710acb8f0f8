package access

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// records are the documents of the system fabric that this package keeps.
type records struct {
	system *fabric.Fabric
	cache  cache
}

// collections makes what is missing.
func (r *records) collections(ctx context.Context, names ...string) error {
	for _, name := range names {
		_, err := r.system.CreateCollection(ctx, fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Model: "DOC", System: true}, nil)
		if err != nil && fabric.CodeOf(err) != fabric.CollectionExists {
			return fmt.Errorf("collection %s: %w", name, err)
		}
	}
	return nil
}

// read gets one document of the system fabric.
func (r *records) read(collection, key string) (value.Value, bool, error) {
	v := r.system.View()
	defer shut(v)
	doc, found, err := v.Get(collection, key)
	if err != nil || !found {
		switch fabric.CodeOf(err) {
		case fabric.CollectionNotFound, fabric.BadKey:
			err = nil // not replicated to here yet; a key that cannot be
		}
		return value.Null(), false, err
	}
	content, err := doc.Value()
	return content, err == nil, err
}

// scan visits a tenant's documents of a collection in key order, all with an
// empty tenant.
func (r *records) scan(collection, tenant string, visit func(value.Value)) error {
	if tenant == "" {
		return r.scanPrefix(collection, "", visit)
	}
	return r.scanPrefix(collection, tenant+":", visit)
}

// scanPrefix visits the documents whose keys begin with a text.
func (r *records) scanPrefix(collection, prefix string, visit func(value.Value)) error {
	v := r.system.View()
	defer shut(v)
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

// shut releases a view; what it read is good whatever that reports.
func shut(v *fabric.View) { _ = v.Close() }

// findUser reads a user through the cache; nil when there is none.
func (r *records) findUser(tenant, name string) (*user, error) {
	var buf [96]byte
	at := append(append(append(buf[:0], tenant...), ':'), name...)
	r.cache.mu.RLock()
	u, turn := r.cache.users[string(at)], r.cache.turn
	r.cache.mu.RUnlock()
	if u != nil {
		return u, nil
	}
	key := string(at)
	doc, found, err := r.read(usersCollection, key)
	if err != nil || !found {
		return nil, err
	}
	u = &user{User: userOf(doc), hash: text(doc, "hash"), held: heldOf(doc)}
	r.cache.keep(turn, func() { r.cache.users[key] = u })
	return u, nil
}

// findKey reads a key through the cache; nil when there is none.
func (r *records) findKey(tenant, id string) (*apiKey, error) {
	var name [96]byte
	at := append(append(append(name[:0], tenant...), ':'), id...)
	r.cache.mu.RLock()
	k, turn := r.cache.keys[string(at)], r.cache.turn
	r.cache.mu.RUnlock()
	if k != nil {
		return k, nil
	}
	key := string(at)
	doc, found, err := r.read(keysCollection, key)
	if err != nil || !found {
		return nil, err
	}
	k = keyOf(doc)
	r.cache.keep(turn, func() { r.cache.keys[key] = k })
	return k, nil
}

// cache holds what was read from the system fabric, until it changes.
type cache struct {
	mu      sync.RWMutex
	turn    uint64 // counts drops, so that a read that a drop overtook is not kept
	users   map[string]*user
	keys    map[string]*apiKey
	tenants map[string]*Tenant
	rights  map[asked]known
	emails  map[string]userName // of all users, by address as emailKey writes it; nil when it is to be read
	secret  []byte
	plans   atomic.Uint64 // counts drops that may be about plans of tenants
}

// cacheMost bounds each map; a planet with more active users than this reads
// the rest from the fabric.
const cacheMost = 100_000

func (c *cache) reset() {
	c.users, c.keys, c.secret = make(map[string]*user), make(map[string]*apiKey), nil
	c.emails, c.rights, c.tenants = nil, make(map[asked]known), make(map[string]*Tenant)
	c.turn++
}

func (c *cache) drop(collection, key string) {
	if collection != usersCollection && collection != keysCollection && collection != rolesCollection {
		defer c.plans.Add(1)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.turn++
	switch {
	case key == "" || len(c.users) > cacheMost || len(c.keys) > cacheMost || len(c.tenants) > cacheMost:
		c.reset()
	case collection == usersCollection:
		delete(c.users, key)
		c.emails = nil
		maps.DeleteFunc(c.rights, func(of asked, _ known) bool { return of.id.Tenant+":"+of.id.User == key })
	case collection == keysCollection:
		delete(c.keys, key)
		maps.DeleteFunc(c.rights, func(of asked, _ known) bool { return of.id.Tenant+":"+of.id.KeyID == key })
	case collection == rolesCollection:
		clear(c.rights)
	case collection == tenantsCollection:
		delete(c.tenants, key)
		c.emails = nil
	default:
		c.secret = nil
	}
}

// keep stores what was read since turn, unless something was dropped since.
func (c *cache) keep(turn uint64, store func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.turn == turn {
		if len(c.users) > cacheMost || len(c.keys) > cacheMost || len(c.tenants) > cacheMost {
			c.reset()
		}
		store()
	}
}
