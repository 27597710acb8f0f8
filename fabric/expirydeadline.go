package fabric

import (
	"encoding/binary"
	"slices"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// expiryDeadline lets a fabric be idle until its next document expires. Most fabrics have a collection whose documents can expire,
// because functions keep their replies in one. The deadline changes only under the sequencing lock, so it misses no commit.
type expiryDeadline struct {
	wallMs atomic.Int64 // index.Never if no document expires; 0 if it is unknown, or expired documents await deletion
}

// isNear reports whether an idle wait could last beyond the deadline.
func (d *expiryDeadline) isNear(wallMs int64) bool {
	return d.wallMs.Load() <= wallMs+2*idleInterval.Milliseconds()
}

// isSet reports whether a document is known to expire later.
func (d *expiryDeadline) isSet() bool {
	at := d.wallMs.Load()
	return at != 0 && at != index.Never
}

// forgetExpiry runs after a group that has changed documents or the schema. It wakes upkeep itself, because changes of local collections
// do not count as activity.
func (p *commitPipeline) forgetExpiry(c *Core) {
	c.expiry.wallMs.Store(0)
	if p.idle() && slices.ContainsFunc(c.schema.WithUpkeep(), (*schema.Collection).Expiring) {
		p.resumeUpkeep()
	}
}

// findExpiry sets the deadline of a fabric without recent commits.
func (p *commitPipeline) findExpiry() (err error) {
	if !p.idle() || !p.core.Load().expiry.isNear(p.wall()) {
		return nil
	}
	p.betweenGroups(func(c *Core) {
		var at int64
		if c.usable() == nil {
			at, err = firstExpiry(c)
		}
		c.expiry.wallMs.Store(at)
	})
	return err
}

// firstExpiry reads the value for expiryDeadline from the store.
func firstExpiry(c *Core) (int64, error) {
	first := index.Never
	for _, coll := range c.schema.WithUpkeep() {
		if !coll.Expiring() {
			continue
		}
		if buildsExpiry(coll) {
			return 0, nil // the build adds expiry entries without a commit, which would reset the deadline
		}
		expired := layout.Number(c.keys.Space(nil, layout.Expired), coll.Number)
		if keys, err := c.take(expired, layout.End(expired), 1); err != nil || len(keys) > 0 {
			return 0, err
		}
		expiring := layout.Number(c.keys.Space(nil, layout.Expiring), coll.Number)
		keys, err := c.take(expiring, layout.End(expiring), 1)
		if err != nil {
			return 0, err
		}
		for _, key := range keys {
			fixed, _, ok := layout.Tail(key, 12)
			if !ok {
				return 0, corrupt(key, nil)
			}
			first = min(first, int64(binary.BigEndian.Uint64(fixed[4:])))
		}
	}
	return first, nil
}
