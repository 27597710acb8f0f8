package policy

import (
	"slices"

	"github.com/selvedge-db/selvedge/internal/streamname"
)

// StreamKind tells which access levels apply to a stream. It is a set of flags, and less than StreamKinds.
type StreamKind uint8

// The flags of a StreamKind.
const (
	SharedName    StreamKind = 1 << iota // its name has a prefix, or has been that of a collection
	LocalStream                          // it is not replicated
	PairedStream                         // a stream of the other locality has the same name
	ImpliedStream                        // clients may use it with either prefix; see Rights.DependsOnImplied
	StreamKinds
)

// Stream describes the stream that a name means. It is zero if the name means none.
type Stream struct {
	Name string // the unique name, which may have a prefix
	Kind StreamKind
}

// StreamLookup finds the stream that a name means.
type StreamLookup func(name string) Stream

// WithStreams returns rights that apply r to collections and the argument to streams. That has an element for each StreamKind, or for the
// first one or two if the other flags make no difference. It serves the access levels of package access, such as rw and ro, which distinguish
// those; roles do not. r must not be nil.
func (r *Rights) WithStreams(streams []*Rights) *Rights {
	out := *r
	out.streams, out.streamLevels = streams, streams[0] != r || len(streams) == int(StreamKinds)
	for _, s := range streams {
		out.shape, out.fingerprint = out.shape+"-"+s.shape, out.fingerprint+"-"+s.fingerprint // keys for sharing query plans and results
	}
	return &out
}

// DependsOnImplied reports whether the flag ImpliedStream changes the rights to the streams of a kind.
func (r *Rights) DependsOnImplied(kind StreamKind) bool {
	return r != nil && r.ofStreams(kind).fingerprint != r.ofStreams(kind|ImpliedStream).fingerprint
}

// Following returns rights in which the plain name of a stream keeps meaning it, even if a collection takes that name later.
func (r *Rights) Following(prefixed string) *Rights {
	if r == nil || r.findStream == nil {
		return r
	}
	return r.WithStreamLookup(func(name string) Stream {
		if name == streamname.Bare(prefixed) {
			if s := r.findStream(prefixed); s.Name != "" {
				return s
			}
		}
		return r.findStream(name)
	})
}

// ofStreams returns the rights that apply to the streams of a kind.
func (r *Rights) ofStreams(kind StreamKind) *Rights {
	if r.streams == nil {
		return r
	}
	return r.streams[int(kind)%len(r.streams)]
}

// mapStreams returns a changed copy of r.streams.
func (r *Rights) mapStreams(change func(i int, s *Rights) *Rights) []*Rights {
	out := slices.Clone(r.streams)
	for i, s := range out {
		out[i] = change(i, s)
	}
	return out
}

// WithStreamLookup lets the rights distinguish streams from collections and from each other. Without it, every name counts as a collection.
func (r *Rights) WithStreamLookup(find StreamLookup) *Rights {
	if r == nil || r.streams == nil && !r.namesPrefixed {
		return r
	}
	out := *r
	out.findStream = find
	return &out
}

// ruleName returns the name by which a role means a collection or stream. A stream keeps the rules of its bare name when it gets a
// prefix, unless the role has rules for the prefixed name.
func (r *Role) ruleName(name string) string {
	if _, named := r.collections[name]; named || r.hasRestriction(name) {
		return name
	}
	return streamname.Bare(name)
}

// inheritBareRules completes the rules for each prefixed name with those of its bare name. A right for c8globals.orders must not lift the
// rules for the rows and fields of orders.
func (r *Role) inheritBareRules() {
	for _, name := range r.namedCollections() {
		if r.hasRestriction(name) && name != streamname.Bare(name) {
			r.restrictedStreams = append(r.restrictedStreams, name)
		}
		inherit(r.collections, name)
		inherit(r.rows, name)
		inherit(r.fields, name)
	}
}

func inherit[T any](entries map[string]T, name string) {
	entry, found := entries[streamname.Bare(name)]
	if _, own := entries[name]; found && !own {
		entries[name] = entry
	}
}

// grantedStream is granted for a stream. The rules for its prefixed name also hold while it has the plain name. But if it is alone, they
// only restrict it, because earlier versions stored such rules without any effect.
func (r *Rights) grantedStream(s Stream) *Collection {
	own := r.granted(s.Name)
	if !r.namesPrefixed || s.Name != streamname.Bare(s.Name) || r.collections[s.Name] != r.byRoles[s.Name] { // the last: see Without
		return own
	}
	prefixedName := streamname.Prefixed(s.Name, s.Kind&LocalStream != 0)
	prefixed := r.granted(prefixedName)
	var out Collection
	switch {
	case s.Kind&PairedStream != 0, prefixed == own:
		return prefixed
	case own.Whole():
		out = *prefixed
	case prefixed.Whole(), !slices.Contains(r.restrictedStreams, prefixedName):
		out = *own
	}
	if out.right &= own.right & prefixed.right; !out.right.Has(Read) {
		out.reads, out.seesAll, out.everHidden = nil, false, nil
	}
	if out.streamRight &= out.right; !out.right.Has(Write) {
		out.writes, out.changesAll = nil, false
	}
	return &out
}

// granted returns the rights that the roles give to a collection or stream, before any are withdrawn for reasons in the data (Limit).
func (r *Rights) granted(name string) *Collection {
	c, named := r.collections[name]
	if bare := streamname.Bare(name); !named && bare != name {
		c, named = r.byRoles[bare]
	}
	switch {
	case named:
	case isSystemCollection(name):
		c = r.defaultSystem
	default:
		c = r.defaultUser
	}
	// Memberships are attributes of the caller that are looked up in a collection, such as its teams. After that lookup, r.resolved
	// holds the rights with their values filled in.
	if c.memberships != nil && r.resolved != nil {
		return r.resolved.rights.granted(name)
	}
	return c
}
