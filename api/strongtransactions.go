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

// awaitAllHomes waits until this location has every write to some collections that was acknowledged before the call. It considers only strong
// collections, in which one location at a time, the home, may write a document. A wait can reveal that a home has moved, so it repeats until no
// new location appears.
func awaitAllHomes(ctx context.Context, s *Service, c *Call, names []string) error {
	var seenHomes []clock.Origin
	for {
		d := readRequirement{strong: true, homeMayMove: true}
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
					seenHomes, d.homes, d.collection = append(seenHomes, home), append(d.homes, home), name
				}
			}
		}
		if len(d.homes) == 0 {
			return nil
		}
		slices.Sort(d.homes)
		if err := s.awaitAndRecheckRights(ctx, c, &d); err != nil {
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

// beginHomesTimeout is how long a new transaction waits for homes that it may never
// need.
const beginHomesTimeout = time.Second

// beginMultiHome opens a transaction with linearizable reads (the consistency level strong) over documents with several homes. Its commit acquires ownership of
// the documents that it has read. It first waits for the homes and for materialized views, so that its snapshot is current. If a home does not answer, each
// request confirms its own reads instead.
func beginMultiHome(ctx context.Context, s *Service, c *Call, t *transaction, names []string, maxBytes int) (*rowset.Transaction, error) {
	if len(names) == 0 {
		names = slices.DeleteFunc(slices.Clone(c.Fabric.Schema().Names()), reserved.Hidden)
	}
	waitCtx, cancel := context.WithTimeout(ctx, beginHomesTimeout)
	defer cancel()
	if err := awaitAllHomes(waitCtx, s, c, names); err != nil {
		if ctx.Err() != nil || !AsError(err).Undecided() { // Undecided: a retry could succeed, as after a timeout
			return nil, err
		}
		t.lagging = true // the snapshot may be stale
	}
	views := slices.DeleteFunc(staleViews(s, c), func(name string) bool { return !slices.Contains(names, name) })
	if err := awaitViews(ctx, s, c, views); err != nil {
		return nil, err
	}
	state, err := s.states.of(c).store.BeginTx(ctx, fabric.TxOptions{MaxBytes: maxBytes, Strong: true, ConfirmReads: true})
	return state, orNil(err)
}

// checkKeyedRead is checkReadLevel for a read of one collection. In a transaction at the level strong (t.newest) it also refuses a scan that the commit could not validate.
func (t *transaction) checkKeyedRead(c *Call, collection string, keys []string) error {
	scans := t.newest && len(keys) == 0 && (t.reads == nil || t.reads[collection]) // an undeclared collection has its own error
	if coll, ok := c.Fabric.Collection(collection); ok && scans && coll.Promises.Strong() && coll.Promises.Home != schema.HomeCollection {
		return Fail(BadParameter, `the transaction is at the level strong, and each document of %s has a home of its own: read them by key, `+
			`or declare "strong": {"home": "collection"}`, quote(collection))
	}
	return t.checkReadLevel(c)
}

// confirmTransactionReads runs before the reply to a request in an interactive transaction. The transaction's snapshot may be stale, so it checks
// with the documents' homes that any write that the request refused or skipped was judged on current data. If the transaction began without
// catching up with the homes (lagging), it checks the reads too. A document that has changed causes a write conflict.
func confirmTransactionReads(ctx context.Context, c *Call, wrote bool) error {
	err := c.joined.state.Tx().ConfirmRecent(ctx, cpuShareOf(c), c.joined.lagging) // c.joined is the transaction that the call takes part in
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

// cpuShareOf returns the call's share of the processor, or nil if it has none.
func cpuShareOf(c *Call) rows.Turn {
	if c.work.Tenant == nil {
		return nil
	}
	return c.work.Tenant
}
