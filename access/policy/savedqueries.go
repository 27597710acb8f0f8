package policy

import "github.com/selvedge-db/selvedge/value"

// savedQueriesCollection is the system collection that holds each query worker under its name.
const savedQueriesCollection = "_restql"

// hideSavedQueries makes the documents of query workers as readable as the
// workers are, on every read path. If a role names the collection _restql, its
// rights apply unfiltered.
func (r *Rights) hideSavedQueries() {
	if _, named := r.collections[savedQueriesCollection]; named || !r.defaultSystem.right.Has(Read) || r.ReadsAllWorkers() {
		return
	}
	c := *r.defaultSystem
	c.seesAll, c.seesDocument = false, func(name string, _ value.Value) bool { return r.Worker(name).Has(Read) }
	r.collections[savedQueriesCollection] = &c
}
