package policy

import "github.com/selvedge-db/selvedge/value"

// savedQueriesCollection is the system collection that holds each saved query ("worker" in roles) under its name.
const savedQueriesCollection = "_restql"

// hideSavedQueries hides, on every read path, the documents of saved queries that the caller may not read. If a role names the
// collection _restql, its rights apply unfiltered.
func (r *Rights) hideSavedQueries() {
	if _, named := r.collections[savedQueriesCollection]; named || !r.defaultSystem.right.Has(Read) || r.ReadsAllWorkers() {
		return
	}
	c := *r.defaultSystem
	c.seesAll, c.seesDocument = false, func(name string, _ value.Value) bool { return r.Worker(name).Has(Read) }
	r.collections[savedQueriesCollection] = &c
}
