// Package compute has what the runners of functions and pipelines share. [Database] is their only interface to package
// api, and a Supervisor keeps their tasks running. The runners and their languages are in the subpackages.
//
// Runners also run in regions: child fabrics (databases) for the rows that only some locations of the parent fabric may store.
package compute
