package fabric

// Unanswered tells how many requests wait for their group to be durable.
func Unanswered(f *Fabric) int64 { return f.pipeline.delay.unanswered.Load() }

// InTransit is the shortcut of Resume.
var InTransit = inTransit
