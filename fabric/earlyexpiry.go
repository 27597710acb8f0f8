package fabric

import "time"

// Writes judge expiry by their stamps, as every other location will. After a wrong clock has left those ahead, a document can be
// expired for writes while reads show it. A write that depends on such a document is refused.

// hasStampsAhead reports Options.StampsAhead.
func (c *Core) hasStampsAhead() bool { return c.stampsAhead != nil && c.stampsAhead() }

// refuseEarlyExpiry returns an error if a document that expires at atMs has expired for p only because of a wrong clock.
func (c *Core) refuseEarlyExpiry(p *Prepared, atMs int64, collection, key string) *Error {
	if atMs > p.judgedMs || atMs <= p.wallMs || !c.hasStampsAhead() {
		return nil
	}
	format := func(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
	return failure(ReadOnly, "a wrong clock has left the timestamps of this location at %s, so the request would treat a document as expired "+
		"that lasts until %s: repeat it after that, or at another location", format(p.judgedMs), format(atMs)).in(collection, key)
}

// refuseEarlyWrite is refuseEarlyExpiry for the document of a write. Erasures and removals of orphans do not depend on the expiry.
func (c *Core) refuseEarlyWrite(p *Prepared, d *writing, op WriteOp) *Error {
	if !d.stored || op == expel || op == removeOrphanOp {
		return nil
	}
	return c.refuseEarlyExpiry(p, d.oldExpiry, d.collection.Name, d.key)
}
