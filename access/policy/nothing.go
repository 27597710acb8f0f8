package policy

// Nothing says that no right is there, to the fabric or to anything in it: for the caller there is no such fabric.
func (r *Rights) Nothing() bool {
	if r == nil {
		return false
	}
	some := r.fabric | r.worker | r.other.right | r.system.right
	for _, c := range r.collections {
		some |= c.right
	}
	for _, right := range r.workers {
		some |= right
	}
	return some == 0 && (r.streams == nil || r.streams.Nothing())
}

// ChangesAll says that documents may be written whatever is in them, be they seen or not.
func (c *Collection) ChangesAll() bool { return c.right.Has(Write) && c.changesAll }
