package fabric

// Reopen reads the store again, as a new process does.
func Reopen(f *Fabric) (err error) {
	f.pipeline.between(func(core *Core) { err = f.reopen(core) })
	return err
}

// OpenAsks counts the asks that a location knows.
func OpenAsks(f *Fabric) int { return len(f.Core().owners.open()) }
