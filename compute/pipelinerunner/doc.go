// Package pipelinerunner runs the pipelines of a fabric. Package pipeline parses their programs, and package flow computes their rows.
//
// # Layers
//
//   - A Definition is a pipeline as it is stored.
//   - A Processor takes one partition of the input through the program. It reads views and returns what to commit, and it has no goroutine, clock or
//     fabric, so the simulator drives it too.
//   - A Runner keeps one pipelineRun going for each active Definition. A pipelineRun has one partitionRun for each partition that this location
//     owns, which commits the steps of its Processor.
//
// # Guarantees
//
// A step is one transaction. It holds the positions in all input streams, the state of the windows, the rows and the faults, so each message takes
// effect once, whichever location continues. The fabric refuses the step of a location that has lost its partition.
//
// # Placement
//
// A pipeline has a global subscription of one input stream, and stores its state in the partitions of that subscription. With the
// placement "everywhere" it has no subscription: each location processes all messages and stores its state in a local collection.
package pipelinerunner
