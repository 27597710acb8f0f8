// Package pipelinerunner runs the pipelines of a fabric. Package pipeline parses their programs, and package flow computes their rows.
//
// # Layers
//
//   - A Definition is a pipeline as it is stored.
//   - A Processor takes one partition of the input through the program. It reads views and returns what to commit, and it has no goroutine, clock or
//     fabric, so the simulator drives it too.
//   - A Runner keeps one pipelineRun going for each active Definition. A pipelineRun has one partitionRun for each partition that this location
//     owns, which commits the steps of its Processor. They take turns, and share one reader.
//
// # Guarantees
//
// A step is one transaction. It holds the positions in all input streams, the changed cells of the state table, the rows and the faults, so each message takes
// effect once, whichever location continues. The fabric refuses the step of a location that has lost its partition.
//
// # Placement
//
// A pipeline has a global subscription of one input stream, and each partition has a record that names its state table. With the
// placement "everywhere" it has no subscription: each location processes all messages and has a local record and table.
package pipelinerunner
