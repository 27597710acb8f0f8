package pipelines

import (
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/internal/streamname"
)

// WrittenText returns a stored program without the annotations that deployments have added.
func WrittenText(text string) string { return pipeline.Written(text) }

// CompletedText returns a program that has its defaults as a deployment would store it now, or as it is if that fails.
func (p Verbs) CompletedText(c *api.Call, name, text string) string {
	r := DeployRequest{Name: name, Text: text, HasDefaults: true}
	if p.completeText(c, &r) != nil {
		return text
	}
	return r.Text
}

// completeText adds to the program of a request what its meaning depends on: the rules of a worker of the reference system, and the
// stored names of its streams. Both stay as they are when a pipeline is deployed again.
func (p Verbs) completeText(c *api.Call, r *DeployRequest) error {
	if err := c.RequireAdmin(); err != nil || r.Stored {
		return err
	}
	previous, err := pipelinerunner.Find(c.Fabric, r.Name)
	if err != nil {
		return api.AsError(err)
	}
	var stored pipeline.Outline
	if previous != nil {
		stored = pipeline.ReadOutline(previous.Text)
	}
	given := pipeline.ReadOutline(r.Text)
	if !given.Parsed {
		return nil // the error is reported for the text as it is
	}
	added := pipeline.ReadAdditions(r.Text)
	isNew := previous == nil && r.Worker && given.Ported
	keeps := stored.ReferenceRules && given.NamedLanguage == 0 && (r.Worker || given.Ported) ||
		previous != nil && given.NamedLanguage == 2 && pipeline.ReadAdditions(previous.Text).ReferenceRules
	if !given.ReferenceRules && (isNew || keeps) {
		added.ReferenceRules = true
		given = pipeline.ReadOutline(added.AddTo(r.Text))
	}
	if local := localInputs(c, &given, stored.Streams); len(local) > 0 {
		added.Local = append(added.Local, local...)
		given = pipeline.ReadOutline(added.AddTo(r.Text))
	}
	for _, s := range given.Streams {
		separate, err := p.isSeparate(c, s, &given, previous, stored.Streams)
		if err != nil {
			return err
		}
		if separate {
			added.Separate = append(added.Separate, streamname.Prefixed(s.Target, s.Local))
		}
	}
	if r.Text = added.AddTo(r.Text); !r.HasDefaults {
		r.Text = WithDefaults(r.Text, c.Fabric.Edition())
	}
	return nil
}

// localInputs lists the inputs of a worker that have no declared kind, and whose plain name means a local stream. The reference system
// makes such streams local. An input that the replaced program had keeps its kind.
func localInputs(c *api.Call, program *pipeline.Outline, stored []*pipeline.Stream) (names []string) {
	for _, s := range program.Streams {
		if !program.ReferenceRules || !s.Input || s.Local || s.Global || !s.CanBeSeparate() {
			continue
		}
		coll, exists := c.Fabric.FindStream(s.Target)
		local := exists && coll.Stream != nil && coll.Local
		isSame := func(old *pipeline.Stream) bool {
			return old.Input && old.Name == s.Name && streamname.Bare(old.Target) == s.Target
		}
		if i := slices.IndexFunc(stored, isSame); i >= 0 {
			local = stored[i].Local
		}
		if local {
			names = append(names, s.Target)
		}
	}
	return names
}

// isSeparate reports whether a program means a stream by its prefixed name. stored are the streams and tables of the program that it
// replaces. They keep their names, because the state of the pipeline refers to those.
func (p Verbs) isSeparate(c *api.Call, s *pipeline.Stream, program *pipeline.Outline, previous *pipelinerunner.Definition, stored []*pipeline.Stream) (bool, error) {
	if !s.CanBeSeparate() {
		return false, nil
	}
	prefixedName := streamname.Prefixed(s.Target, s.Local)
	for _, name := range []string{s.Target, prefixedName} {
		usedIt := func(old *pipeline.Stream) bool { return !old.Table && old.Target == name && old.Local == s.Local }
		if isStream(c, previous.StreamName(c.Fabric, name)) && slices.ContainsFunc(stored, usedIt) {
			return name == prefixedName, nil
		}
	}
	plain, exists := c.Fabric.Collection(s.Target)
	ofStream := exists && plain.Stream != nil
	_, prefixed := c.Fabric.Collection(prefixedName)
	usesAs := func(is func(other *pipeline.Stream) bool) bool {
		return slices.ContainsFunc(program.Streams, func(other *pipeline.Stream) bool {
			return (other.Target == s.Target || other.ChangesOf == s.Target) && is(other)
		})
	}
	kindCounts := ofStream && (s.Output || program.ReferenceRules) // other programs read whichever stream has the name
	switch {
	case prefixed:
		return true, nil
	case exists && plain.Placement != nil:
		return false, nil
	case !ofStream && (exists || usesAs(func(other *pipeline.Stream) bool { return other.Table || other.ChangesOf != "" })):
		return true, nil
	case usesAs(func(other *pipeline.Stream) bool {
		return other.CanBeSeparate() && other.Local != s.Local && (other.Output || s.Output)
	}):
		return s.Local != (exists && plain.Local), nil
	case kindCounts && s.Global && plain.Local:
		return true, nil
	case kindCounts && s.Local && !plain.Local:
		implied, err := api.StreamsOf(p.service).KindIsImplied(c, s.Target) // then the other pipeline means the same stream
		return !implied, err
	}
	return false, nil
}
