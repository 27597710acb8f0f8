package fabric

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// Tables stores the state tables of a fabric: the ordered key-value maps in which stream processors, subscriptions and incremental
// queries keep their state (package state). A key with its value is called a cell. Tables are written with a Transaction and read
// through a View.
//
// A table is local, or replicated so that another location can take over a partition of a subscription with its state. Only the location
// that holds the partition writes such a table, together with its position in the stream, and handovers are in causal order.
// So all locations apply the changes in one order, without reads or merge metadata.
//
// Each table has an owner, such as a subscription or a collection, and is garbage-collected once that is gone.
//
// Callers must not keep a Tables. It belongs to the fabric's state machine (Core), which a snapshot from another location replaces.
type Tables struct {
	core        *Core
	cache       *state.Cache
	coreID      func() string // returns the random id that owns this core's scratch tables
	scratches   atomic.Uint64 // counts the calls of NewScratch
	collections atomic.Pointer[collectionSet]

	// The lock of the sequencer, the fabric's single writer, guards the fields below.

	// Cells replicate inside log entries, and are later stripped from them. The key space layout.Stripping lists the entries that still
	// carry cells. stripCursor is a lower bound of its keys, or nil if there are none.
	stripCursor []byte
	sweep       tableSweep
}

// Tables returns the state tables of the core.
func (ss *Streams) Tables() *Tables { return &ss.core.tables }

func (ts *Tables) init(c *Core, cache *state.Cache) {
	if ts.core, ts.cache = c, cache; ts.cache == nil {
		ts.cache = state.NewCache(state.DefaultCacheBytes)
	}
	ts.coreID = sync.OnceValue(func() string { return strconv.FormatUint(c.random(), 36) })
	ts.stripCursor = c.keys.Space(nil, layout.Stripping)
}

// Cache returns the cache that all tables of the location share.
func (ts *Tables) Cache() *state.Cache { return ts.cache }

// MaxBytes returns the size beyond which a writer must not add cells to a table.
func (ts *Tables) MaxBytes() int64 { return ts.core.limits.StateBytes }

// MayGrow reports whether both MaxBytes and the tenant's storage limit let a table of this size take further cells.
func (ts *Tables) MayGrow(bytes int64) bool {
	f := ts.core.streams.fabric
	return bytes < ts.MaxBytes() && (f == nil || f.cfg.CheckGrowth == nil || f.cfg.CheckGrowth() == nil)
}

// NewScratch names a new local table that is deleted when the fabric is opened again, or replaced by a snapshot.
func (ts *Tables) NewScratch() TableID {
	return TableID{strconv.FormatUint(ts.scratches.Add(1), 36), layout.LocalScope, tableOwner{kind: ownedByCore, key: ts.coreID()}}
}

// Open opens a table for its writer, with a reader of the view.
func (ts *Tables) Open(v *View, id TableID) (*state.Table, error) {
	size, err := ts.Bytes(v, id)
	if err != nil {
		return nil, err
	}
	table := state.NewTable(ts.cache, size)
	table.Begin(ts.Reader(v, id))
	return table, nil
}

// Bytes returns the size of a table as its writer committed it last, or 0 if it was never written.
func (ts *Tables) Bytes(v *View, id TableID) (int64, error) {
	data, found, err := v.Ground().Unnoted.Get(id.recordKey(ts.core.keys)) // Unnoted reads stay out of a transaction's read set
	if err != nil || !found {
		return 0, err
	}
	return decodeTableSize(data)
}

// TotalBytes returns the size of all tables of the fabric at this location.
func (ts *Tables) TotalBytes(v *View) (total int64, err error) {
	space := ts.core.keys.Space(nil, layout.Tables)
	err = eachTable(v.Ground().Unnoted, space, layout.End(space), func(_ TableID, size int64) (bool, error) {
		total += size
		return true, nil
	})
	return total, err
}

func decodeTableSize(data []byte) (int64, error) {
	r := codec.NewReader("table size", data)
	return int64(r.Uvarint()), r.Done()
}

// Each visits the stored tables with the same owner as prefix whose names begin with prefix.Name, until visit returns false.
func (ts *Tables) Each(v *View, prefix TableID, visit func(id TableID, bytes int64) bool) error {
	space := prefix.recordKey(ts.core.keys)
	return eachTable(v.Ground().Unnoted, space, layout.End(space), func(id TableID, size int64) (bool, error) { return visit(id, size), nil })
}

// eachTable visits the tables whose records are in [lower, upper).
func eachTable(r kv.Reader, lower, upper []byte, visit func(id TableID, size int64) (more bool, err error)) error {
	it, err := r.Scan(lower, upper)
	if err != nil {
		return err
	}
	for more := true; more && err == nil && it.Next(); {
		id, badID := decodeTableID(it.Key()[layout.PrefixLen+1:])
		size, badSize := decodeTableSize(it.Value())
		if bad := errors.Join(badID, badSize); bad != nil {
			return errors.Join(corrupt(it.Key(), bad), it.Close())
		}
		more, err = visit(id, size)
	}
	return errors.Join(err, it.Close())
}

// collectionSet caches, for one version of the schema, the names by which a table's owner can refer to its collections.
type collectionSet struct {
	schema     *schema.Schema
	identities map[string]bool
	sharedIDs  map[string]bool // of the collections that are not local
}

func (ts *Tables) collectionsOf(s *schema.Schema) *collectionSet {
	set := ts.collections.Load()
	if set == nil || set.schema != s {
		set = &collectionSet{s, map[string]bool{}, map[string]bool{}}
		for _, coll := range s.All() {
			if set.identities[coll.Identity().Text()] = true; !coll.Local {
				set.sharedIDs[coll.ID()] = true
			}
		}
		ts.collections.Store(set)
	}
	return set
}

// ownerExists reports whether the subscription, collection or Core that owns a table still exists. A table that belongs to a reader's
// position counts as owned by the stream.
func (ts *Tables) ownerExists(r kv.Reader, s *schema.Schema, o tableOwner) (bool, error) {
	switch o.kind {
	case ownedByCore:
		return o.key == ts.coreID(), nil
	case ownedByPosition, ownedByCollection:
		return ts.collectionsOf(s).identities[o.key], nil
	case ownedBySubscription:
		// The stream must exist, and the subscription's declaration must still have the same id: a new one may have reused the name.
		coll, ok := s.Collection(PartitionsCollection)
		if !ok || !ts.collectionsOf(s).sharedIDs[o.streamID()] {
			return false, nil
		}
		declaration, found, err := read(r, ts.core.keys, coll, o.key, 0)
		if err != nil || !found {
			return false, err
		}
		id, _ := value.Lazy(declaration.Text).Get("id")
		return id.Str() == o.id, nil
	}
	return true, nil
}

// digest hashes the replicated tables. It omits those whose owner is gone, because locations delete them at different times.
func (ts *Tables) digest(ctx context.Context, v *View) (uint64, error) {
	d := digester{ctx: ctx}
	records := ts.core.keys.Scope(layout.Tables, layout.ReplicatedScope)
	err := eachTable(v.reader, records, layout.End(records), func(id TableID, size int64) (bool, error) {
		if exists, err := ts.ownerExists(v.reader, v.state.schema, id.owner); err != nil || !exists {
			return true, err
		}
		d.sum += xxhash.Sum64(id.append(codec.AppendVarint(nil, size)))
		space := id.cellSpace(ts.core.keys)
		return true, each(v.reader, space, layout.End(space), func(key, cell []byte) error {
			// In a region (a geo-partition), each location erases a person's data at its own time, also from the copies of messages that
			// wait for redelivery. So skip those copies. The table's other cells still list the messages.
			if ts.core.region != "" && id.parksMessages() && bytes.HasPrefix(key[len(space):], id.copyPrefix()) {
				return d.checkContext()
			}
			d.buffer = append(codec.AppendBytes(d.buffer[:0], key[layout.PrefixLen:]), cell...)
			d.sum += xxhash.Sum64(d.buffer)
			return d.checkContext()
		})
	})
	return d.sum, err
}
