// Package state has the state tables of pipelines, subscriptions and incremental queries.
//
// A Table is an ordered map of small cells (key-value pairs) with one writer. The writer works in steps, each of which is one transaction:
//
//	table.Begin(reader)       // a view of the store that has the table's last commit
//	...                       // reads and writes, until the work is done or table.Full()
//	table.Err()               // a failed read makes the step void
//	commit(table.Changes())   // together with the position and the output of the step
//	table.Committed()         // or table.Discard(), if the commit has failed
//
// Dirty cells stay in their table until the commit. Clean cells live in a Cache that all tables of a location share, so
// memory does not grow with the state. The package knows no store: package fabric supplies the Reader and commits the Changes.
package state
