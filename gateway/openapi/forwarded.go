package openapi

import "strings"

// Forwardable says whether another location can answer the operation for one that is still copying the fabric. It cannot when the operation
// keeps a connection open, or is about what each location has of its own.
func (o *Operation) Forwardable() bool {
	if !o.Data || o.Alone {
		return false
	}
	switch o.ID {
	case "listConflicts", "getRights", "getCosts", "restoreLost", "listTransactions", "listFunctionLogs",
		"listRunningQueries", "listSlowQueries", "clearSlowQueries", "killQuery", "getQueryProperties", "setQueryProperties":
		return false
	case "listStreams", "createStream", "getStream", "publishMessage", "publishMessages":
		return true
	}
	return o.Tag != "streams" && o.Tag != "pipelines"
}

// LeaseSegment is the segment of the path that names a cursor or a transaction, or -1.
func (o *Operation) LeaseSegment() int {
	before, _, found := strings.Cut(o.Path, "/{id}")
	if !found || o.Scope != OfOwn {
		return -1
	}
	return strings.Count(before, "/")
}
