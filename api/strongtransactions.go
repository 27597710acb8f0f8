package api

import (
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/rows"
)

// awaitAllHomes waits until this location has every write to some collections that was acknowledged before the call. It ignores
// collections that are not strong. A wait can reveal that a home has moved on, so it repeats until no new location appears.
func awaitAllHomes(ctx context.Context, s *Service, c *Call, names []string) error {
	var asked []clock.Origin
	for {
		d := demand{strong: true, shared: true}
		for _, name := range names {
			in, ok := c.Fabric.Collection(name)
			if !ok || !in.Promises.Strong() {
				continue
			}
			homes, err := fabric.HomeLocations(c.Fabric, in)
			if err != nil {
				return AsError(err)
			}
			for _, home := range homes {
				if !slices.Contains(asked, home) {
					asked, d.homes, d.what = append(asked, home), append(d.homes, home), name
				}
			}
		}
		if len(d.homes) == 0 {
			return nil
		}
		slices.Sort(d.homes)
		if err := s.meet(ctx, c, &d); err != nil {
			return err
		}
	}
}

// severalHomes says whether no single location can show some collections as of one moment. No names stand for all collections.
func severalHomes(c *Call, names []string) bool {
	var homes []clock.Origin
	for _, name := range names {
		in, ok := c.Fabric.Collection(name)
		if !ok || !in.Promises.Strong() {
			continue
		}
		if in.Promises.Home != schema.HomeCollection {
			return true
		}
		if home, err := fabric.HomeOf(c.Fabric.Core(), name, ""); err == nil && !slices.Contains(homes, home) {
			homes = append(homes, home)
		}
	}
	return len(names) == 0 || len(homes) > 1
}

// beginPatience is how long the begin of a transaction waits for homes that it may never need.
const beginPatience = time.Second

// beginGathering opens a transaction at the level strong over documents with several homes. Its commit gathers the homes of what it
// has read. The wait here makes the snapshot current; if a home does not answer, each request confirms its own reads instead.
func beginGathering(ctx context.Context, s *Service, c *Call, t *transaction, names []string, maxBytes int) (*rowset.Transaction, error) {
	if len(names) == 0 {
		names = fabric.SchemaOf(c.Fabric).Names()
	}
	patient, cancel := context.WithTimeout(ctx, beginPatience)
	defer cancel()
	if err := awaitAllHomes(patient, s, c, names); err != nil {
		if ctx.Err() != nil || !AsError(err).Undecided() {
			return nil, err
		}
		t.lagging = true
	}
	views := slices.DeleteFunc(allBehind(s, c), func(name string) bool { return !slices.Contains(names, name) })
	if err := caughtUp(ctx, s, c, views); err != nil {
		return nil, err
	}
	state, err := s.states.of(c).store.BeginTx(ctx, fabric.TxOptions{MaxBytes: maxBytes, Strong: true, ConfirmReads: true})
	return state, orNil(err)
}

// showsKeys is shows for a read of one collection. At the level strong it refuses a scan that the commit could not confirm.
func (t *transaction) showsKeys(c *Call, collection string, keys []string) error {
	scans := t.newest && len(keys) == 0 && (t.reads == nil || t.reads[collection]) // an undeclared collection has its own error
	if in, ok := c.Fabric.Collection(collection); ok && scans && in.Promises.Strong() && in.Promises.Home != schema.HomeCollection {
		return Fail(BadParameter, `the transaction is at the level strong, and each document of %s has a home of its own: read them by key, `+
			`or declare "strong": {"home": "collection"}`, quote(collection))
	}
	return t.shows(c)
}

// confirmJoined runs before the reply to a request in an interactive transaction. The reply must not refuse a write, or at the level
// strong show a document, because of a stale copy.
func confirmJoined(ctx context.Context, c *Call, wrote bool) error {
	err := c.joined.state.Tx().ConfirmRecent(ctx, turnOf(c), c.joined.lagging)
	if err == nil {
		return nil
	}
	e := AsError(c.told(err))
	if e.Code == WriteConflict {
		e.Message += "; abort the transaction and begin it again"
	} else if wrote { // the reply is an error, so the writes of the request must not be committed, nor be made twice by a repeat
		c.joined.doom("a request in it could not be confirmed: " + e.Message)
	}
	e.Index = -1
	return e
}

// turnOf is the call's share of the processor, nil when it has none.
func turnOf(c *Call) rows.Turn {
	if c.work.Tenant == nil {
		return nil
	}
	return c.work.Tenant
}
