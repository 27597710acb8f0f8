package fabric

// Limits returns the limits that a fabric enforces, with the defaults filled in.
func (f *Fabric) Limits() Limits { return f.Core().limits }
