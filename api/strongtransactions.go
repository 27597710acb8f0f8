package api

import (
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/rows"
)

// In a strong collection, each document has a leader: its home, the one location that may write it at a time. Other locations may lag. A
// transaction in Paris that reads accounts with homes in Tokyo and Ohio must catch up with both for its reads to be linearizable.

// awaitAllHomes waits until this location has every write that was acknowledged before the call, in those named collections that are
// strong. A wait can reveal that a home has moved, so it repeats until no new location appears.
func awaitAllHomes(ctx context.Context, s *Service, c *Call, names []string) error {
	var seenHomes []clock.Origin
	for {
		need := readRequirement{strong: true, homeMayMove: true}
		for _, name := range names {
			coll, ok := c.Fabric.Collection(name)
			if !ok || !coll.Promises.Strong() {
				continue
			}
			homes, err := c.Fabric.Promises().HomeLocations(coll)
			if err != nil {
				return AsError(err)
			}
			for _, home := range homes {
				if !slices.Contains(seenHomes, home) {
					seenHomes, need.homes, need.collection = append(seenHomes, home), append(need.homes, home), name
				}
			}
		}
		if len(need.homes) == 0 {
			return nil
		}
		slices.Sort(need.homes)
		if err := s.awaitAndRecheckRights(ctx, c, &need); err != nil {
			return err
		}
	}
}

// hasMultipleHomes reports whether the strong documents of the named collections may have different homes, so that no single location
// has a current snapshot of them. An empty list means all collections.
func hasMultipleHomes(c *Call, names []string) bool {
	var homes []clock.Origin
	for _, name := range names {
		coll, ok := c.Fabric.Collection(name)
		if !ok || !coll.Promises.Strong() {
			continue
		}
		if coll.Promises.Home != schema.HomeCollection { // each document has its own home
			return true
		}
		if home, err := c.Fabric.Promises().Home(name, ""); err == nil && !slices.Contains(homes, home) {
			homes = append(homes, home)
		}
	}
	return len(names) == 0 || len(homes) > 1
}

// beginHomesTimeout is how long a new transaction waits for homes that it may never need.
const beginHomesTimeout = time.Second

// beginMultiHome opens a linearizable transaction over documents with several homes. For a current snapshot, it first waits for the homes
// and for materialized views. Its commit validates the reads, for which it makes this location the home of the strong documents read.
func beginMultiHome(ctx context.Context, s *Service, c *Call, t *transaction, names []string, maxBytes int) (*rowset.Transaction, error) {
	if len(names) == 0 {
		names = slices.DeleteFunc(slices.Clone(c.Fabric.Schema().Names()), reserved.Hidden)
	}
	waitCtx, cancel := context.WithTimeout(ctx, beginHomesTimeout)
	defer cancel()
	if err := awaitAllHomes(waitCtx, s, c, names); err != nil {
		if transient := ctx.Err() == nil && AsError(err).Undecided(); !transient {
			return nil, err
		}
		t.lagging = true // a home did not answer, so confirmTransactionReads checks the reads of each request
	}
	views := slices.DeleteFunc(staleViews(s, c), func(name string) bool { return !slices.Contains(names, name) })
	if err := awaitViews(ctx, s, c, views); err != nil {
		return nil, err
	}
	state, err := s.states.of(c).store.BeginTx(ctx, fabric.TxOptions{MaxBytes: maxBytes, Strong: true, ConfirmReads: true})
	return state, orNil(err)
}

// checkKeyedRead adds a check to checkReadLevel: a linearizable transaction (t.newest) may not run a scan that its commit could not
// validate.
func (t *transaction) checkKeyedRead(c *Call, collection string, keys []string) error {
	scans := t.newest && len(keys) == 0 && (t.reads == nil || t.reads[collection]) // a read outside the declared set, t.reads, fails elsewhere
	if coll, ok := c.Fabric.Collection(collection); ok && scans && coll.Promises.Strong() && coll.Promises.Home != schema.HomeCollection {
		return Fail(BadParameter, `the transaction is at the level strong, and each document of %s has a home of its own: read them by key, `+
			`or declare "strong": {"home": "collection"}`, quote(collection))
	}
	return t.checkReadLevel(c)
}

// confirmTransactionReads runs before each reply in c.joined, the call's open transaction. A stale snapshot can wrongly refuse or skip a
// write, so it checks those documents with their homes, and also those read if lagging is set. A change causes a write conflict.
func confirmTransactionReads(ctx context.Context, c *Call, wrote bool) error {
	err := c.joined.state.Tx().ConfirmRecent(ctx, cpuShareOf(c), c.joined.lagging)
	if err == nil {
		return nil
	}
	e := AsError(c.RedactError(err))
	if e.Code == WriteConflict {
		e.Message += "; abort the transaction and begin it again"
	} else if wrote { // the reply is an error, so the request's writes must not be committed, or a retry would apply them twice
		c.joined.doom("a request in it could not be confirmed: " + e.Message)
	}
	e.Index = -1 // the error belongs to no single item of the request
	return e
}

// cpuShareOf returns the tenant's handle in the CPU scheduler, or a nil interface if the call has none.
func cpuShareOf(c *Call) rows.Turn {
	if c.work.Tenant == nil {
		return nil
	}
	return c.work.Tenant
}
