// Package priority decides how local commits and background work share the sequencer of a fabric, which is its only writer.
// Remote entries are the log entries of other locations. A group is the work that shares one batch and one sync (group commit).
//
// An Arbiter lets local commits go before remote entries and maintenance. A Throttle works the other way: it slows down the writers of a
// time series whose compaction is behind.
//
// Guarantees: background work waits only for commits that were already queued, and each of its groups has a minimum size, so it never
// starves. Throttled writers proceed after every round of compaction.
//
// The package changes only when work runs, never its result. It reads no clock; callers pass monotonic times.
package priority
