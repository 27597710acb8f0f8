package fabric

// LimitsOf returns the limits that a fabric enforces, with the defaults filled in.
func LimitsOf(f *Fabric) Limits { return f.Core().limits }
