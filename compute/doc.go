// Package compute has the code shared by the runners of user functions and pipelines (streaming SQL jobs). [Database] is their
// only interface to package api, and a Supervisor keeps their tasks running. The runners and their languages are in the
// subpackages.
//
// Runners also run in regions: child fabrics (databases) for the rows that only some locations of the parent fabric may store.
package compute
