package pipelinerunner

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/streamname"
	"github.com/selvedge-db/selvedge/stream"
)

// A location does not know the local streams of the others, so a plain name can mean a global stream at one location and a local one at
// the next. A deployment therefore records the kind of each stream, and the pipeline adds the prefix wherever the plain name means
// something else. The program keeps the plain name, because its stored state refers to that.

// RecordStreamKinds records the kinds of the streams that a program uses by their plain names. previous is nil for a new pipeline.
func (d *Definition) RecordStreamKinds(f *fabric.Fabric, previous *Definition, plan *flow.Plan) {
	if d.Scope.Regional() {
		return
	}
	var kinds []string
	for _, s := range plan.Program.Streams {
		if !s.Input && !s.Output || !s.CanBeSeparate() || slices.Contains(kinds, streamname.Prefixed(s.Target, !s.Local)) {
			continue
		}
		// The deployment creates a missing stream as it is declared. A program that gets one of the other kind takes whichever has the name.
		if coll, exists := f.FindStream(previous.Resolve(f, s).Target); !exists || coll.Local == s.Local && coll.Placement == nil {
			kinds = append(kinds, streamname.Prefixed(s.Target, s.Local))
		}
	}
	if subscribed := streamname.Prefixed(d.stream, false); previous.hasStreamKind(subscribed) { // the program may no longer read it
		kinds = append(kinds, subscribed)
	}
	slices.Sort(kinds)
	d.streamKinds = strings.Join(slices.Compact(kinds), ",")
}

func (d *Definition) hasStreamKind(prefixed string) bool {
	if d == nil {
		return false
	}
	for recorded := range strings.SplitSeq(d.streamKinds, ",") {
		if recorded == prefixed {
			return true
		}
	}
	return false
}

// StreamName returns the name under which this location has a stream of the program. d may be nil.
func (d *Definition) StreamName(in stream.Finder, target string) string {
	if d.hasStreamKind(streamname.GlobalPrefix + target) {
		return stream.GlobalName(in, target)
	}
	if !d.hasStreamKind(streamname.LocalPrefix + target) {
		return target
	}
	coll, exists := in.FindStream(target)
	if exists && coll.Stream != nil && coll.Local {
		return target
	}
	// Each location creates its own local stream, so the prefixed name need not exist yet.
	prefixed := streamname.Prefixed(target, true)
	if _, created := in.FindStream(prefixed); created || exists && coll.Stream != nil && coll.Placement == nil {
		return prefixed
	}
	return target
}

// SubscribedName is StreamName for SubscribedStream.
func (d *Definition) SubscribedName(in stream.Finder, plan *flow.Plan) string {
	return d.StreamName(in, d.SubscribedStream(plan))
}

// Resolve returns a stream of this or a later program with the Target that StreamName gives, unless it is now declared with another
// kind. d may be nil.
func (d *Definition) Resolve(in stream.Finder, s *pipeline.Stream) *pipeline.Stream {
	if s.Table || !d.hasStreamKind(streamname.Prefixed(s.Target, s.Local)) {
		return s
	}
	name := d.StreamName(in, s.Target)
	if name == s.Target {
		return s
	}
	resolved := *s
	resolved.Target = name
	return &resolved
}

// Targets is the function Targets with Resolve applied to each.
func (d *Definition) Targets(in stream.Finder, program *pipeline.Program) []*pipeline.Stream {
	targets := Targets(d.Name, program)
	for i, s := range targets {
		targets[i] = d.Resolve(in, s)
	}
	return targets
}
