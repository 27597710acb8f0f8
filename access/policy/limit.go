package policy

// Limit takes rights away for reasons that lie in the data, and so can change while a request lasts. Its functions may be called from many goroutines.
type Limit struct {
	// Withdrawn gives the rights to a collection that the caller does not get, whatever its roles say.
	Withdrawn func(collection string) Right
	// Tightened tells whether Withdrawn takes a right now that it has left before.
	Tightened func() bool
}

// Limited gives the same rights under a limit. r is not nil.
func (r *Rights) Limited(l *Limit) *Rights {
	out := *r
	out.limit = l
	return &out
}

// apply gives what is left of the rights to a collection. A nil limit leaves all.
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
		out.reads, out.seesAll, out.ever = nil, false, nil
	}
	return &out
}

// SeesEverything says that every document and field is seen of all collections that users can make.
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

// ReadsAllWorkers says that the text of every saved query, function and pipeline may be read.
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
