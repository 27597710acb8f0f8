package policy

// Limit withdraws rights for reasons that depend on the data, and so can change during a
// request. Its functions must be safe for concurrent use.
type Limit struct {
	// Withdrawn returns the rights to a collection that the caller loses regardless of its roles.
	Withdrawn func(collection string) Right
	// Tightened reports whether Withdrawn now withdraws a right that it allowed earlier.
	Tightened func() bool
}

// Limited returns the same rights under a limit. r must not be nil.
func (r *Rights) Limited(l *Limit) *Rights {
	out := *r
	out.limit = l
	return &out
}

// apply returns the remaining rights to a collection. A nil limit withdraws nothing.
func (l *Limit) apply(name string, c *Collection) *Collection {
	if l == nil || c.right == 0 {
		return c
	}
	withdrawn := l.Withdrawn(name)
	if c.right&withdrawn == 0 {
		return c
	}
	out := *c
	if out.right &^= withdrawn; withdrawn.Has(Read) {
		out.reads, out.seesAll, out.everHidden = nil, false, nil
	}
	return &out
}

// SeesEverything reports whether the caller sees all documents and fields of all user collections.
func (r *Rights) SeesEverything() bool {
	if r == nil {
		return true
	}
	for name, c := range r.collections {
		if !system(name) && !c.SeesAll() {
			return false
		}
	}
	return r.other.SeesAll() && r.streams.SeesEverything()
}

// ReadsAllWorkers reports whether the caller may read the text of every saved query,
// function and pipeline.
func (r *Rights) ReadsAllWorkers() bool {
	if r == nil {
		return true
	}
	for _, right := range r.workers {
		if !right.Has(Read) {
			return false
		}
	}
	return r.worker.Has(Read)
}
