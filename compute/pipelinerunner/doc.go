// Package pipelinerunner runs the pipelines of a fabric. A pipeline is a stream-processing job: a program of continuous SQL queries
// that, for example, reads a stream of orders and writes the revenue per minute. Package pipeline parses the program, and package flow
// computes its results. This package feeds it input and commits its output and state, so that it can resume after a crash or failover.
// The input is split into partitions, which can run at different locations.
//
// # Terms
//
//   - A step processes one batch of input messages (events) in one transaction. Rows are its results.
//   - A fault is a dead letter: a message in the stream NAME-faults about an event or row that the pipeline could not handle.
//   - A global subscription is a consumer group across locations. One location at a time owns each of its partitions, for a term (epoch).
//   - A state table is the key-value store for the windows and aggregates of one partition. A cell is one of its entries.
//   - The record of a partition is its stored checkpoint, which names its state table. The older "version 1" record holds the state inline.
//   - An origin identifies one incarnation of a location, from joining the fabric until it leaves, is evicted or is restored. Then it is
//     closed: it publishes nothing more.
//   - An "earlier version" or "later version" is another release of Selvedge. An "earlier program" is a previous deployment of the pipeline.
//   - A link copies between a stream and another system, such as Kafka. The outbox is the stream of pending HTTP requests and calls of saved queries.
//   - A region is a separate database, attached to the fabric, for rows that only some locations may store, such as those in the EU.
//     A "placed" stream or collection is stored in regions.
//
// # Layers
//
//   - A Definition is a pipeline as it is stored.
//   - A Processor takes one partition of the input through the program. It reads from a snapshot (fabric.View) and returns what to commit.
//     It has no goroutine or clock, so the deterministic simulator can drive it too.
//   - A Runner keeps one pipelineRun going for each active Definition. A pipelineRun has one partitionRun for each partition that this location
//     owns. Each partitionRun commits the steps of one Processor. They run round-robin on one goroutine, and share the decoded input.
//
// # Guarantees
//
// A step commits the input positions, the changed cells, the rows and the faults atomically, so each message takes effect exactly once,
// even after a failover. Ownership fences the commit: it fails at a location that no longer owns the partition.
//
// # Placement
//
// A program's placement, not to be confused with "placed" above, says how its input is partitioned: by the location that published
// each message ("origin"), by a hash of the "key", or not at all ("one").
// The pipeline has a global subscription of only one input stream; the partitions' checkpoints hold its positions in the others.
// With the placement "everywhere" it has no subscription: each location processes all messages and has its own checkpoint and state.
package pipelinerunner
