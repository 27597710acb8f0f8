package fabric

// Reopen reads the store again, as a new process does.
func Reopen(f *Fabric) (err error) {
	f.pipeline.betweenGroups(func(core *Core) { err = f.reopen(core) })
	return err
}

// OpenRequests counts the pending requests, as known at this location, in which a location asks for ownership of a resource
// such as a document, or for a share of a bounded counter.
func OpenRequests(f *Fabric) int { return len(f.Core().promises.owners.openRequests()) }
