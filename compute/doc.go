// Package compute has what the runners of functions and pipelines share. Database is all that they need of the request
// layer, and a Supervisor keeps their tasks running. The runners and their languages are in the subpackages.
package compute
