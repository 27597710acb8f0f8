package policy

// WithStreams returns rights that apply r to collections and the argument to streams. It serves the access levels of package
// access, such as rw and ro, which distinguish the two; roles do not. r must not be nil.
func (r *Rights) WithStreams(streams *Rights) *Rights {
	out := *r
	out.streams = streams
	out.shape, out.fingerprint = r.shape+"-"+streams.shape, r.fingerprint+"-"+streams.fingerprint // keys for sharing query plans and results
	return &out
}

// WithStreamLookup lets the rights distinguish streams from collections, which share a
// namespace. Without it, every name counts as a collection.
func (r *Rights) WithStreamLookup(isStream func(name string) bool) *Rights {
	if r == nil || r.streams == nil {
		return r
	}
	out := *r
	out.isStream = isStream
	return &out
}

// granted returns the rights that the roles give to a collection or stream, before any are withdrawn for reasons in the data (Limit).
func (r *Rights) granted(name string) *Collection {
	c, named := r.collections[name]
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
