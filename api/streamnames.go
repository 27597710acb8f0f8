package api

import (
	"context"
	"math"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/streamname"
	"github.com/selvedge-db/selvedge/stream"
)

// A collection, a local stream and a global stream can share a name. The streams that lose it get the prefix of their kind, as in
// c8locals.orders; package schema has the rules. Rights belong to that unique name, so the verbs resolve a name before they check them.

// StoredName returns the unique name of the stream that a request means, or the name itself if there is none.
func (s Streams) StoredName(c *Call, name string, kind StreamKind) string {
	coll, exists := c.Fabric.FindStream(name)
	isStream := exists && coll.Stream != nil
	if isStream && kind.Includes(coll.Local) {
		return coll.Name
	}
	for _, local := range [...]bool{kind == LocalStream, kind != LocalStream} {
		if other, ok := c.Fabric.FindStream(streamname.Prefixed(name, local)); ok {
			return other.Name
		}
	}
	return name
}

// streamName returns the unique name of the stream that a name means. Unlike Streams.StoredName, it tries no other kind.
func (c *Call) streamName(name string) string {
	if coll, exists := c.Fabric.FindStream(name); exists {
		return coll.Name
	}
	return name
}

// isStream reports whether a name means a visible stream where a collection is expected.
func isStream(c *Call, name string) bool {
	coll, exists := c.Fabric.Collection(name)
	return exists && coll.Stream != nil && Streams{}.Exists(c, name)
}

// LastingName returns the name of a stream that is the same at all locations, and does not change when a collection takes its name.
func LastingName(f *fabric.Fabric, name string) string {
	if coll, exists := f.FindStream(name); exists && !coll.KeepsPrefix() {
		return streamname.Bare(name)
	}
	return name
}

// NameForNew returns the name under which to create a stream. If the stream exists, creating it under that name fails.
func (s Streams) NameForNew(c *Call, name string, kind StreamKind) string {
	stored := s.StoredName(c, name, kind)
	other, exists := c.Fabric.Collection(stored)
	if !exists || other.Placement != nil || !c.exists(stored) || other.Stream != nil && kind.Includes(other.Local) {
		return stored
	}
	return streamname.Prefixed(name, kind == LocalStream)
}

// CheckBesideStream refuses a new collection with the name of a stream that cannot give it up.
func CheckBesideStream(_ context.Context, c *Call, name string) error {
	other, exists := c.Fabric.Collection(name)
	const help = "Choose another name for the collection, or drop the stream first."
	switch {
	case !exists || other.Stream == nil:
		return nil
	case !c.Rights.WithStreamLookup(nil).Collection(name).Right().Has(policy.Admin): // the right to the stream is not enough
		return AsError(policy.Missing(policy.Admin, name))
	case other.Placement != nil:
		return Fail(CollectionExists, "%s is a placed stream, which cannot share its name", quote(name)).WithHelp(help)
	case name == TopicsStream || len(stream.Sources(other)) > 0:
		return Fail(CollectionExists, "%s is a stream that the server fills, which cannot share its name", quote(name)).WithHelp(help)
	}
	return checkNoViewReads(c.Fabric, name)
}

// separateFromStream lets a new collection take the name of a stream, if there is one.
func separateFromStream(ctx context.Context, c *Call, spec *fabric.CollectionSpec, placed bool) error {
	if other, exists := c.Fabric.Collection(spec.Name); !exists || other.Stream == nil {
		return nil
	}
	if placed {
		return Fail(CollectionExists, "%s is a stream, and a placed collection needs a name of its own", quote(spec.Name)).
			WithHelp("Choose another name for the collection, or drop the stream first.")
	}
	spec.Separate = true
	return CheckBesideStream(ctx, c, spec.Name)
}

// dropSparingStream is fabric.DropCollection, which also drops streams. But its repetition spares the stream that has got the name back.
func dropSparingStream(name string) fabric.SchemaChange {
	return func(all *schema.Schema) ([]fabric.Write, error) {
		if coll, exists := all.Collection(name); exists && name == streamname.Bare(name) && all.MetCollection(coll) {
			return nil, Fail(CollectionNotFound, "there is no collection %s, only a stream", quote(name)).WithHelp("To drop that too, use `DELETE /streams/NAME`.")
		}
		return fabric.DropCollection(name)(all)
	}
}

// CheckDropWithoutKind keeps a repeated drop of a plain name from taking the stream of the other kind.
func (s Streams) CheckDropWithoutKind(c *Call, stored string) error {
	if !s.Exists(c, stored) {
		return nil
	}
	const help = "Name the stream with the prefix `c8locals.` or `c8globals.`."
	name := streamname.Bare(stored)
	coll, exists := c.Fabric.FindStream(stored)
	if !exists {
		return nil
	}
	if coll.KeepsPrefix() && coll.Name != name {
		return Fail(CollectionNotFound, "there is no stream %s, only %s", quote(name), quote(coll.Name)).WithHelp(help).WithReason(errcode.ReasonNoStream)
	}
	if other, ok := c.Fabric.FindStream(streamname.Prefixed(name, !coll.Local)); ok && !other.KeepsPrefix() { // they were created at different locations
		return Fail(BadParameter, "%s is a local and a global stream", quote(name)).WithHelp(help)
	}
	return nil
}

// CheckUnambiguous refuses, for code that runs at every location, a plain name that means a local stream here and a global one elsewhere.
func (s Streams) CheckUnambiguous(c *Call, name string) error {
	if stream.Unshadowed(c.Fabric, name) == name || !s.Exists(c, name) {
		return nil
	}
	return Fail(BadParameter, "%s is a local stream at this location and a global one at others: write %s or %s", quote(name),
		quote(streamname.Prefixed(name, true)), quote(streamname.Prefixed(name, false)))
}

// checkTopicUnambiguous is CheckUnambiguous for an MQTT topic or filter, which cannot have a prefix. name is the stream that the caller
// has found for it. If that is TopicsStream, topic is the whole topic or filter.
func (s Streams) checkTopicUnambiguous(c *Call, name, topic string) error {
	if err := s.checkTopicStream(c, name); err != nil || name != TopicsStream {
		return err
	}
	first, _, _ := strings.Cut(topic, "/")
	if first != "#" && first != "+" {
		return s.checkTopicStream(c, first) // the caller may see only the global stream
	}
	for _, coll := range c.Fabric.Schema().Streams(0, math.MaxInt) {
		isDerived := coll.Publisher.Name != "" || len(stream.Sources(coll)) > 0 // a leading wildcard does not read it
		if coll.Local || isDerived || !c.Rights.MaySubscribe(coll.Name, topic) {
			continue
		}
		if err := s.checkTopicStream(c, streamname.Bare(coll.Name)); err != nil {
			return err
		}
	}
	return nil
}

// checkTopicStream refuses a plain name that hides a global stream at this location, unless the caller sees neither stream.
func (s Streams) checkTopicStream(c *Call, name string) error {
	global := stream.Unshadowed(c.Fabric, name)
	if global == name || !s.Exists(c, name) && !s.Exists(c, global) {
		return nil
	}
	return Fail(BadParameter, "%s is a local stream at this location and a global one at others, and a topic cannot choose: drop %s or %s",
		quote(name), quote(streamname.Prefixed(name, true)), quote(global))
}

// checkBesideOtherKind has the checks for a new stream with a prefixed name.
func checkBesideOtherKind(c *Call, r *StreamInfo) error {
	name, kind := SplitStreamKind(r.Name)
	if kind == AnyStream {
		return nil
	}
	// The other stream no longer has the level on this name afterwards, so who is restricted by that may not create it.
	created := policy.Stream{Name: r.Name, Kind: policy.SharedName | policy.PairedStream}
	if kind == LocalStream {
		created.Kind |= policy.LocalStream
	}
	switch {
	case !c.Rights.WithStreamLookup(func(string) policy.Stream { return created }).Collection(r.Name).Right().Has(policy.Admin):
		return AsError(policy.Missing(policy.Admin, r.Name))
	case r.Placement != nil:
		return Fail(CollectionExists, "%s: a placed stream needs a name of its own", quote(name))
	case !kind.Includes(r.Local) && Streams{}.Exists(c, r.Name):
		return Fail(CollectionExists, "%s is a %s stream", quote(name), kind).WithHelp("To create one of the other kind beside it, set `global`.")
	}
	return nil
}

// CheckStreamName refuses a name that a new local or global stream cannot be stored under.
func CheckStreamName(stored string, local bool) error {
	name, kind := SplitStreamKind(stored)
	if !kind.Includes(local) {
		name = stored
	}
	return checkName("stream", name, false)
}

// HasPrefixedStreams reports whether a fabric has a stream whose prefixed name versions before 0.4.0 would not know.
//
// Deprecated: Such versions cannot join.
func HasPrefixedStreams(f *fabric.Fabric) (bool, error) {
	return slices.ContainsFunc(f.Schema().All(), func(c *fabric.Collection) bool {
		_, besideReplicated := f.Schema().FindReplicated(c.StoredName())
		return c.Name != streamname.Bare(c.Name) && (c.KeepsPrefix() || besideReplicated && !c.Local)
	}), nil
}

// resolveStream replaces the name of the stream that a request addresses by its stored name, which decides about the caller's rights.
func (r *Request) resolveStream() {
	if !r.NamesStream || r.Call.Fabric == nil {
		return
	}
	stored := StreamsOf(r.service).StoredName(r.Call, r.Resource, r.StreamKind)
	if r.Target.Collection == r.Resource {
		r.Target.Collection = stored
	}
	r.Resource = stored
}
