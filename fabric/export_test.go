package fabric

// Unanswered tells how many requests wait for their group to be durable.
func Unanswered(f *Fabric) int64 { return f.pipeline.delay.unanswered.Load() }

// InTransit is the shortcut of Resume.
var InTransit = isInTransit

// HoldCommit counts one local commit as pending until answer is called.
func HoldCommit(f *Fabric) (answer func()) {
	f.pipeline.arbiter.Queued()
	return func() { f.pipeline.arbiter.Answered(1) }
}
