package fabric

// Reopen reads the store again, as a new process does.
func Reopen(f *Fabric) (err error) {
	f.pipeline.betweenGroups(func(core *Core) { err = f.reopen(core) })
	return err
}

// OpenRequests counts the ownership requests that a location knows.
func OpenRequests(f *Fabric) int { return len(f.Core().promises.owners.openRequests()) }
