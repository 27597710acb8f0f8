package api

import (
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/stream"
)

// checkDeadLetterStream refuses a non-empty ordinary stream as a dead-letter stream, unless the caller administers it. Reading dead letters needs the right to
// read their source, so the stream's current readers could lose access.
func checkDeadLetterStream(c *Call, name string) error {
	if name = c.streamName(name); c.Rights.Collection(name).Right().Has(policy.Admin) {
		return nil
	}
	v := c.Fabric.View()
	defer shut(v)
	coll, ok := v.Collection(name)
	if !ok || coll.Stream == nil || len(stream.Sources(coll)) > 0 {
		return nil
	}
	first, next, err := v.Bounds(coll)
	if err != nil || first == next {
		return orNil(err)
	}
	return Fail(Forbidden, "the stream %s has other messages, and dead letters would make it unreadable for callers who cannot read their source: "+
		"name a new or empty stream, or declare the subscription with the right to admin this one", quote(name))
}
