package policy

// WithStreams gives the same rights to collections, and those of another set to streams. The access levels of the reference
// system tell the two apart; roles do not. r is not nil.
func (r *Rights) WithStreams(streams *Rights) *Rights {
	out := *r
	out.streams = streams
	out.shape, out.fingerprint = r.shape+"-"+streams.shape, r.fingerprint+"-"+streams.fingerprint
	return &out
}

// KnowingStreams lets rights tell streams from collections, which share one space of names. Without it every name counts as a collection.
func (r *Rights) KnowingStreams(isStream func(name string) bool) *Rights {
	if r == nil || r.streams == nil {
		return r
	}
	out := *r
	out.isStream = isStream
	return &out
}

// granted is what the roles give of a name, before limits.
func (r *Rights) granted(name string) *Collection {
	if c, named := r.collections[name]; named {
		return c
	}
	if system(name) {
		return r.system
	}
	return r.other
}
