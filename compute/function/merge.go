package function

import (
	"context"
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/streamname"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// A write that is later than a concurrent removal brings a document back with all its fields. Two fields rely on that.
const (
	// droppedField is set in the head, to Function.Created, before a drop removes it. A head that returns thus stays dropped.
	droppedField = "dropped"
	// activatedField changes in the documents of a version whenever it becomes active, in case another location prunes it.
	activatedField = "activated"
)

// marksField is set in every head. Version 0.4.0 needs it to write the marks of this file before it has heard from all locations.
const marksField = "marks"

// markDropped sets droppedField. It needs its own commit, because a transaction replicates only its net effect.
func markDropped(ctx context.Context, fab *fabric.Fabric, name string) error {
	head, found, err := read(ctx, fab, Collection, name)
	if err != nil || !found {
		return err
	}
	return markHead(ctx, fab, name, droppedField, value.Int(decodeActive(head).created))
}

// markHead sets a field of the head, if that exists.
func markHead(ctx context.Context, fab *fabric.Fabric, name, field string, v value.Value) error {
	mark := fabric.NewWrite(fabric.Update, Collection, name, singleField(field, v))
	if _, err := changeset.Write(ctx, fab, fabric.Transaction{Writes: []fabric.Write{mark}}); fabric.CodeOf(err) != fabric.NotFound {
		return err
	}
	return nil
}

// keepVersion returns the writes that set activatedField.
func keepVersion(f *Function, now int64) (writes []fabric.Write) {
	for _, w := range versionRemovals(f) {
		writes = append(writes, fabric.NewWrite(fabric.Update, w.Collection, w.Key, singleField(activatedField, value.Int(now))))
	}
	return writes
}

// Two locations can give a function the same stream concurrently, each with its own Since and so its own subscription. In a cut only one
// can create that. If the other's deployment wins, it must continue there, or messages would be handled twice. So the head records
// the subscriptions that exist, until the next deployment that has seen them:
//
//	"subscribed:SINCE": [STREAM, SINCE, CREATED]
const subscribedPrefix = "subscribed:"

// MarkSubscribed records that the active version of a function has its subscription.
func MarkSubscribed(ctx context.Context, fab *fabric.Fabric, f *Function) error {
	if f.Stream == "" {
		return nil
	}
	return markHead(ctx, fab, f.Name, fmt.Sprint(subscribedPrefix, f.Since), value.Array(value.String(f.Stream), value.Int(f.Since), value.Int(f.Created)))
}

// globalStreamField is set in the head, to Function.Stream, if that is a global stream. At another location, the plain name can mean a
// local stream that was created concurrently.
const globalStreamField = "globalStream"

// attachesToGlobal reports whether a version that replaces another gets globalStreamField.
func attachesToGlobal(fab *fabric.Fabric, next, previous *Function) bool {
	if next.Stream == "" {
		return false
	}
	name := next.Stream
	if previous.Stream == name {
		name = previous.StreamName(fab)
	}
	coll, exists := fab.FindStream(name)
	return exists && coll.Stream != nil && !coll.Local && coll.Placement == nil
}

// localStreamField is globalStreamField for a local stream. At a location without it, the plain name can mean a global one.
const localStreamField = "localStream"

// attachesToLocal reports whether a version that does not get globalStreamField gets localStreamField.
func attachesToLocal(fab *fabric.Fabric, next *Function) bool {
	coll, exists := fab.FindStream(next.Stream)
	// An earlier version would subscribe to the global stream again and again, while this one removes that subscription as obsolete.
	return exists && coll.Stream != nil && coll.Local && coll.Publisher.Name == "" && fab.FeatureLevel() >= feature.Repairs
}

// StreamName returns the name under which this location has the stream of the active version.
func (f *Function) StreamName(fab *fabric.Fabric) string {
	if f.globalStream {
		return stream.GlobalName(fab, f.Stream)
	}
	if coll, exists := fab.FindStream(f.Stream); f.localStream && exists && coll.Stream != nil && !coll.Local && coll.Placement == nil {
		return streamname.Prefixed(f.Stream, true)
	}
	return f.Stream
}

// setTimes sets Since and Created of the active version, and the kind of its stream.
func (active activeVersion) setTimes(f *Function) {
	global, _ := active.head.Get(globalStreamField)
	f.globalStream = f.Stream != "" && global.Str() == f.Stream
	local, _ := active.head.Get(localStreamField)
	f.localStream = f.Stream != "" && local.Str() == f.Stream
	f.Since, f.Created = active.since, active.created
	for _, m := range active.head.Members() { // sorted, so the latest wins
		if record := m.Value.Items(); strings.HasPrefix(m.Name, subscribedPrefix) && len(record) == 3 && record[0].Str() == f.Stream {
			f.Since, _ = record[1].Int64()
			f.Created, _ = record[2].Int64()
		}
	}
	traced, _ := active.head.Get(tracedField)
	f.TracedMs = scope.TracedSince(traced.Str(), f.Created)
}
