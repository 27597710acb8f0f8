package api

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
)

// A saved query that is a sink runs with all rights in the fabric, so only
// administrators of the fabric may decide what it does. A change by another
// caller is refused while a pipeline has the sink. The query also records who
// made such a change, because the change may precede the deployment or be
// concurrent with it.

// mayEditQuery refuses a change of a saved query that is a sink, unless the caller administers the fabric.
func mayEditQuery(c *Call, name string) error {
	if administers(c) == nil {
		return nil
	}
	all, err := pipelinerunner.List(c.Fabric)
	if err != nil {
		return AsError(err)
	}
	for i := range all {
		if slices.Contains(all[i].Grant().Queries, name) {
			return Fail(Forbidden, "a pipeline runs the saved query %s with all rights: to change it takes the right to admin the fabric %s", quote(name), quote(c.FabricName))
		}
	}
	return nil
}

// sinkQuery finds a saved query for a sink. It refuses one that a caller with limited rights has changed.
func sinkQuery(ctx context.Context, s *Service, c *Call, name string) (QueryWorker, error) {
	w, err := s.SavedQuery(ctx, c, name)
	if err == nil && w.Editor != "" {
		err = Fail(Forbidden, "the saved query %s cannot be a sink, which has all rights: %s has changed it without the right to admin the fabric. "+
			"Review it, and save its text and parameter again as an administrator", quote(w.Name), quote(w.Editor))
	}
	return w, err
}

// checkSinkQueries refuses a program with a sink that sinkQuery refuses, or whose secret is missing.
// A query that does not exist yet can only be saved by an administrator.
func (p Pipelines) checkSinkQueries(ctx context.Context, c *Call, program string) error {
	d := pipelinerunner.Definition{Text: program}
	if err := checkSecrets(ctx, c, &DeployRequest{Secrets: d.Secrets()}); err != nil {
		return err
	}
	for _, name := range d.Grant().Queries {
		if _, err := sinkQuery(ctx, p.service, c, name); err != nil && AsError(err).Code != QueryWorkerNotFound {
			return err
		}
	}
	return nil
}

// mayCallSinks refuses a caller who publishes to the outbox of a pipeline and does not administer the fabric. A message there runs a saved query with
// all rights, or is sent with any method to any path of a sink's host. The same holds for the streams of its replies and of Kafka.
func mayCallSinks(c *Call, name, stream string) error {
	if administers(c) == nil {
		return nil
	}
	d, err := pipelinerunner.Find(c.Fabric, name)
	if err != nil {
		return AsError(err)
	}
	if d != nil && d.Trusts(stream) {
		return Fail(Forbidden, "the pipeline %s calls its sinks for the messages of %s: to publish one takes the right to admin the fabric %s",
			quote(name), quote(stream), quote(c.FabricName))
	}
	return nil
}
