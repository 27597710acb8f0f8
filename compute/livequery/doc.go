// Package livequery runs live queries: subscriptions that deliver a query's result and then keep it up to date.
//
// A Query delivers its whole result once, and then only the differences. Identical queries of callers with the same permissions
// share one execution. One of the callers that wait in Query.Next, the leader, runs the query for all.
//
// To learn when to run again, an execution has a Watch, which signals changes to the data that the query reads. Each fabric with
// watches has one dispatcher, which reads the change feed and matches each commit against the conditions of all watches (package live).
// A commit therefore costs time only for the queries that it can affect. Materialized queries use watches too. Progress through the
// feed is counted in commit groups: the numbered batches in which a location stores its commits.
//
// Rerunning a large query is costly. So once a run has read many documents, the execution builds a dataflow graph in the background
// that maintains the result incrementally (incremental.go, package circuit). The leader takes its results from that graph, and
// runs the query whenever the graph is not ready or has failed.
//
// # Guarantees
//
//   - Each result is that of one snapshot of each scope (scopes.go). Several commits may lead to one message.
//   - The first result includes all that was durable before the first call of Next.
//   - A client gets a result only if its permissions (Scope) still match the execution's after the run. Otherwise it moves to
//     another execution.
//   - A Watch signals every durable change since Open that can affect what it reads. Until Watch.Narrow supplies the
//     read set, that is every change.
//   - A fabric without watches has no goroutine here.
//
// When the fabric is closed, its watches and queries fail with the error of the change feed.
package livequery
