package api

import (
	"sync/atomic"

	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/query"
)

// incompleteViews notes whether a query reads a materialized query that has failed or has left out documents or rows, or overdue rows.
type incompleteViews struct {
	first atomic.Pointer[query.Warning] // a query can open collections while it runs, on several goroutines
}

// watchIncompleteViews extends the access check of a request. It returns nil if the fabric has no materialized queries.
func watchIncompleteViews(s *Service, c *Call, r *query.Request) *incompleteViews {
	if _, hasDefinitions := c.Fabric.Collection(matview.Catalogue); !hasDefinitions && c.Fabric.Scope.Region == "" {
		return nil
	}
	views := viewsOf(s, c)
	if views == nil {
		return nil
	}
	found, access, refuse := &incompleteViews{}, r.Access, r.Options.FailOnWarning
	r.Access = func(collection string, write bool) error {
		if err := access(collection, write); err != nil {
			return err
		}
		if !isIncomplete(views, collection) {
			return nil
		}
		return found.note(Fail(errcode.IncompleteRows, "%s", quote(collection)), refuse)
	}
	return found
}

// note returns e if the query refuses warnings, and otherwise keeps it as one.
func (v *incompleteViews) note(e *Error, refuse bool) error {
	if refuse {
		return e
	}
	v.first.CompareAndSwap(nil, &query.Warning{Number: errcode.Lookup(e.Code).Num, Message: e.Message})
	return nil
}

func isIncomplete(views *matview.Views, name string) bool {
	state, _ := views.State(name)
	return state.LeftOut != "" || state.Fault != ""
}

// appendWarning adds the warning, if there is one. v may be nil.
func (v *incompleteViews) appendWarning(list []query.Warning) []query.Warning {
	if v == nil || v.first.Load() == nil {
		return list
	}
	return append(list[:len(list):len(list)], *v.first.Load())
}
