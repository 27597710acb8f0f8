package apply

import (
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/streamname"
)

// A collection, a local stream and a global stream can share a name. The unique name of a stream changes when a collection comes or goes,
// so a definition names streams as the verbs do: the one that the plain name means with or without its prefix, and the other with it.

// declaredName returns the name by which a pulled definition declares a stream.
func declaredName(f *fabric.Fabric, coll *fabric.Collection) string {
	if bare := streamname.Bare(coll.Name); f.Schema().SameStream(bare, coll.Name) {
		return bare
	}
	return coll.Name
}

// spellStreamsAs gives the streams that were read from a fabric their prefix if the declared streams have it, or else the record of the
// last apply does. A change of the spelling thus neither creates nor removes a stream.
func (c *contents) spellStreamsAs(declared map[string]definition.Stream, stored *record) {
	managed := setOf(slices.Concat(append(slices.Collect(maps.Values(stored.Local)), stored.Managed)...))
	for _, name := range sortedKeys(c.Streams) {
		s := c.Streams[name]
		prefixed := streamname.Prefixed(name, s.Local)
		if hasKey(declared, name) || hasKey(c.Streams, prefixed) || s.Placement != nil || isEventStream(name) {
			continue
		}
		if hasKey(declared, prefixed) || managed[object(kindStream, prefixed)] && !managed[object(kindStream, name)] {
			delete(c.Streams, name)
			c.Streams[prefixed] = s
			setEntry(&c.plainNames, prefixed, name)
		}
	}
}

// hasName reports whether a name means a collection, a materialized query, or a stream in either spelling.
func (c *contents) hasName(name string) bool {
	if c.kindOf(name) != "" {
		return true
	}
	if bare, local, prefixed := streamname.Split(name); prefixed {
		return hasKey(c.Streams, bare) && c.Streams[bare].Local == local
	}
	return hasKey(c.Streams, streamname.Prefixed(name, false)) || hasKey(c.Streams, streamname.Prefixed(name, true))
}

// plainFirst sorts the names of declared streams for their creation, because the first stream of a name gets the plain one.
func (c *contents) plainFirst(names []string) []string {
	keepsPrefix := func(name string) bool { return name != streamname.Bare(name) && !hasKey(c.plainNames, name) }
	plain := slices.DeleteFunc(slices.Clone(names), keepsPrefix)
	return append(plain, slices.DeleteFunc(names, func(name string) bool { return !keepsPrefix(name) })...)
}

// spellingOfNew drops the prefix of a declared stream that is the only one of its name, so that the plain name means it too.
func (p *plan) spellingOfNew(name string, local bool) string {
	bare := streamname.Bare(name)
	isTaken := func(other string) bool { return hasKey(p.want.Streams, other) || hasKey(p.have.Streams, other) }
	if hasKey(p.want.plainNames, name) || !isTaken(bare) && !isTaken(streamname.Prefixed(bare, !local)) {
		return bare
	}
	return name
}

// nameForNewStream returns the name under which the verb creates a declared stream: with a prefix if a collection has the name.
func (t *target) nameForNewStream(name string, local bool) string {
	if coll, exists := t.call.Fabric.Collection(name); !exists || coll.Stream != nil {
		return name
	}
	kind := api.GlobalStream
	if local {
		kind = api.LocalStream
	}
	return t.streams().NameForNew(t.call, name, kind)
}
