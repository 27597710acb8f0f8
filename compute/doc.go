// Package compute has what the runners of functions and pipelines share. Database is all that they need of the request
// layer, and a Supervisor keeps their tasks running. The runners and their languages are in the subpackages.
//
// Runners also run in regions: child fabrics for the rows that only some locations of the parent fabric may store.
package compute
