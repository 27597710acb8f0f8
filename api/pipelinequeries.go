package api

import (
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
)

// A saved query that is a sink runs with all rights in the fabric, so only administrators of the fabric may decide what it does. A change by another
// caller is refused while a pipeline has the sink. The query also remembers such a change, which may precede the deployment or be concurrent with it.

// mayEditQuery refuses a caller who does not administer the fabric the change of a saved query that is a sink.
func mayEditQuery(c *Call, name string) error {
	if administers(c) == nil {
		return nil
	}
	all, err := pipelinesIn(c.Fabric)
	if err != nil {
		return AsError(err)
	}
	for i := range all {
		sinks := all[i].formerSends()
		if plan, err := planOf(all[i].text); err == nil {
			sinks = append(sinks, sendsOf(plan)...)
		}
		if slices.Contains(sinks, queryMark+name) {
			return Fail(Forbidden, "a pipeline runs the saved query %s with all rights: to change it takes the right to admin the fabric %s", quote(name), quote(c.FabricName))
		}
	}
	return nil
}

// maySink refuses a saved query that a caller with limited rights has changed.
func maySink(w *QueryWorker) error {
	if w.Editor == "" {
		return nil
	}
	return Fail(Forbidden, "the saved query %s cannot be a sink, which has all rights: %s has changed it without the right to admin the fabric. "+
		"Review it, and save its text and parameter again as an administrator", quote(w.Name), quote(w.Editor))
}

// checkSinkQueries refuses a program with a sink that maySink refuses. A query that does not exist yet can only be saved by an administrator.
func checkSinkQueries(ctx context.Context, s *Service, c *Call, plan *flow.Plan) error {
	for _, sink := range sendsOf(plan) {
		name, isQuery := strings.CutPrefix(sink, queryMark)
		if !isQuery {
			continue
		}
		w, err := s.SavedQuery(ctx, c, name)
		if err == nil {
			err = maySink(&w)
		}
		if err != nil && AsError(err).Code != QueryWorkerNotFound {
			return err
		}
	}
	return nil
}

// runSinkQuery runs a saved query for a row of a pipeline.
func runSinkQuery(ctx context.Context, s *Service, c *Call, name string, r *QueryRequest) error {
	w, err := s.SavedQuery(ctx, c, name)
	if err == nil {
		err = maySink(&w)
	}
	if err == nil {
		_, err = runSaved(ctx, s, c, &w, r)
	}
	return err
}
