package pipelinerunner

import (
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric"
)

// Two concurrent deployments collide if both read a stream, and each has chosen its own start in it or keeps its own position.
// Package api/pipelines prevents that among connected locations.

// NeedsTurn reports whether a deployment could collide with one at another location. stored is nil for a new pipeline.
func NeedsTurn(f *fabric.Fabric, stored *Definition, plan *flow.Plan) bool {
	if isSoleWriter(f) {
		return false
	}
	if stored == nil {
		return true
	}
	old, err := Compile(stored.Text)
	return err != nil || slices.ContainsFunc(plan.Inputs, func(s *pipeline.Stream) bool { return !Reads(old, s.Target) })
}

// noteCollision records whether the deployment that has lost a merge collides with the winner. starts are the winner's own.
func (d *Definition) noteCollision(loser *Definition, starts []fabric.InputPosition) {
	plan, err := Compile(d.Text)
	lost, lostErr := Compile(loser.Text)
	if err != nil || lostErr != nil || !slices.ContainsFunc(plan.Inputs, func(s *pipeline.Stream) bool { return Reads(lost, s.Target) }) {
		return
	}
	since := min(d.DeployedAt, loser.DeployedAt)
	switch subscribed := d.SubscribedStream(plan); {
	case d.createdAt != loser.createdAt:
		since = min(d.createdMs(), loser.createdMs())
	case subscribed == loser.SubscribedStream(lost) && (subscribed != "" || d.id == loser.id) && !startsDiffer(starts, loser.startPositions()):
		return // they share their positions
	}
	if d.collidedAt == 0 || since < d.collidedAt {
		d.collidedAt = since
	}
}

// startsDiffer reports whether two deployments start at different positions of a stream.
func startsDiffer(a, b []fabric.InputPosition) bool {
	return slices.ContainsFunc(a, func(start fabric.InputPosition) bool {
		i := indexOfPosition(b, start.StreamID)
		return i >= 0 && fabric.CheckpointText(&b[i].Checkpoint) != fabric.CheckpointText(&start.Checkpoint)
	})
}

// CollisionWarnings reports a collision until the next deployment.
func (d *Definition) CollisionWarnings() []string {
	if d.collidedAt == 0 {
		return nil
	}
	return []string{fmt.Sprintf("two locations have deployed the pipeline without knowing of each other, so the messages from %s until they met may have been skipped or handled twice: "+
		"compare the output of that time with the input, publish the skipped messages again, and deploy the pipeline again to clear this warning", time.UnixMilli(d.collidedAt).UTC().Format(time.RFC3339))}
}
