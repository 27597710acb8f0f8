package function

import (
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/streamname"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// activatedField changes in the documents of a version whenever it becomes active. If another location prunes the version
// concurrently, the later write brings it back.
const activatedField = "activated"

// keepVersion returns the writes that set activatedField.
func keepVersion(f *Function, now int64) (writes []fabric.Write) {
	for _, w := range versionRemovals(f) {
		writes = append(writes, fabric.NewWrite(fabric.Update, w.Collection, w.Key, singleField(activatedField, value.Int(now))))
	}
	return writes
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
