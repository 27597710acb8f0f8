package function

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/catalog"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

// The versions, timers and subscriptions of a function belong to an incarnation of its name (see package catalog). Concurrent first
// deployments leave several, which act as one function.

// firstVersionField is set in the entry, so that different first deployments cause a conflict, of which the locations warn.
const firstVersionField = "version"

// streamsField is an object in the head, with a catalogue entry for each stream that has triggered the incarnation. Each attachment
// to the stream is a creation there, so locations that attach the function concurrently share one subscription.
const streamsField = "streams"

func entryWrite(name string, patch value.Value) fabric.Write {
	return fabric.Write{Op: fabric.UpsertPatch, Collection: Collection, Key: catalog.EntryKey(name), Document: patch}
}

// usesCatalog reports whether all locations read the catalogue. The level is unknown only once the floor has risen.
func usesCatalog(fab *fabric.Fabric, entry catalog.Entry) bool {
	return entry.Exists() || !feature.Lacks(fab.FeatureLevel(), feature.Repairs)
}

// appendCandidates appends the incarnations that can have documents and have not ended.
func appendCandidates(to []catalog.Incarnation, entry catalog.Entry) []catalog.Incarnation {
	if to = append(to, entry.Live...); entry.HasEnded(0) {
		return to
	}
	return append(to, 0) // a location that did not know of the upgrade may have deployed without an entry
}

// withVersions returns the incarnations whose versions can become active.
func withVersions(entry catalog.Entry) []catalog.Incarnation {
	if len(entry.Live) > 0 {
		return entry.Live
	}
	return appendCandidates(nil, entry)
}

// target returns the incarnation that a location deploys to. It prefers its own, which survives a drop by a location that has not
// heard from this one.
func (active activeVersion) target(self uint32) catalog.Incarnation {
	for i := range active.concurrent {
		if n := active.concurrent[i].incarnation; n > 0 && n.Origin() == self {
			return n
		}
	}
	return active.incarnation
}

// streams returns the union of streamsField in all heads, or null.
func (active activeVersion) streams() value.Value {
	streams, _ := active.head.Get(streamsField)
	for i := range active.concurrent {
		others, _ := active.concurrent[i].head.Get(streamsField)
		for _, m := range others.Members() {
			own, _ := streams.Get(m.Name)
			streams = value.Object(slices.Clone(streams.Members())...).With(m.Name, catalog.Apply(own, m.Value))
		}
	}
	return streams
}

// attach returns the new value of streamsField, which is null if the head needs none.
func (active activeVersion) attach(fab *fabric.Fabric, next, previous *Function) value.Value {
	streams := active.streams()
	if next.Stream == previous.Stream || next.Stream == "" || streams.IsNull() && next.Incarnation == 0 && !usesCatalog(fab, active.entry) {
		return streams
	}
	stored, _ := streams.Get(next.Stream)
	_, patch := catalog.Read(stored).Create(next.Since)
	return value.Object(slices.Clone(streams.Members())...).With(next.Stream, catalog.Apply(stored, patch))
}

// setAttachment sets the fields that follow from streamsField.
func (f *Function) setAttachment(streams value.Value) {
	f.Attachment, f.contested = 0, f.hasRival()
	if stored, attached := streams.Get(f.Stream); attached {
		attachment := catalog.Read(stored)
		f.Attachment, f.Since, f.contested = attachment.Latest, attachment.CreatedMs, f.contested || len(stored.Members()) > 1
	}
}

// hasRival reports whether a concurrent first deployment may have created the shared subscriptions, at its own time.
func (f *Function) hasRival() bool {
	return len(f.ConcurrentTags) > 0 || f.entry.HasRival(f.Incarnation)
}

// IsContested reports whether concurrent deployments have set Since. The subscriptions must then start at their times, not at the present.
func (f *Function) IsContested() bool { return f.contested }

func timeTag(ms int64) string { return strconv.FormatInt(ms, 36) }

// Tag tells the incarnation from all others of its name. It names the timers that its calls set.
func (f *Function) Tag() string {
	if f.Incarnation == 0 {
		return timeTag(f.Created)
	}
	return f.Incarnation.Tag()
}

// TimerPrefixes returns the key prefixes of all timers of the active version.
func (f *Function) TimerPrefixes() []string {
	prefixes := []string{TimerPrefix(f.Name, f.Tag())}
	for _, tag := range f.ConcurrentTags {
		prefixes = append(prefixes, TimerPrefix(f.Name, tag))
	}
	return prefixes
}

// Locations that deploy concurrently share a subscription, which starts where its creator has deployed. When they hear of each other,
// one that is named after the earliest deployment replaces it.

// QueueTag names the subscriptions of the function's own streams.
func (f *Function) QueueTag() string {
	if f.Incarnation == 0 || f.hasRival() {
		return timeTag(f.Created)
	}
	return f.Incarnation.Generation().Tag()
}

// StreamTag names the subscription of Stream at a location. It changes each time the function is attached to a stream, so that a location
// that learns of a change late removes only the obsolete subscription. That of a local stream is not shared, and always tells its start.
func (f *Function) StreamTag(fab *fabric.Fabric) string {
	if coll, exists := fab.FindStream(f.StreamName(fab)); f.Attachment == 0 || f.contested || exists && coll.Local {
		return timeTag(f.Since)
	}
	return f.Incarnation.Generation().Tag() + f.Attachment.Tag()
}

// Succeeds reports whether a Tag is that of a dropped function of the name.
func (f *Function) Succeeds(tag string) bool {
	if n, ok := catalog.ParseTag(tag); ok {
		return f.entry.HasEnded(n)
	}
	created, err := strconv.ParseInt(tag, 36, 64)
	return err == nil && !slices.Contains(f.ConcurrentTags, tag) && (f.Incarnation > 0 || created < f.Created)
}

// ReplayEntry repeats a patch of an entry that an evicted location could not commit again, as far as it concerns the incarnations of that
// location. A creation has lost its code, but its timers call the function that has the name.
func ReplayEntry(ctx context.Context, fab *fabric.Fabric, evicted clock.Origin, key string, patch value.Value) error {
	name, isEntry := catalog.CutEntryKey(key)
	patch = catalog.Select(patch, func(n catalog.Incarnation, _ bool) bool { return n.Origin() == uint32(evicted) })
	if !isEntry || len(patch.Members()) == 0 {
		return nil
	}
	if _, err := Find(ctx, fab, name); errors.Is(err, ErrNotFound) {
		return nil
	} else if err != nil && !errors.Is(err, ErrVersionNotFound) {
		return err
	}
	_, err := fab.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{entryWrite(name, patch)}})
	return err
}

// Leftovers are the documents of dropped functions, by key. A drop leaves some if it is interrupted or concurrent with a deployment.
// A head has no Version.
type Leftovers map[string]Function

// FindLeftovers lists the leftovers of a fabric.
func FindLeftovers(fab *fabric.Fabric) (Leftovers, error) {
	entries, err := readEntries(fab)
	if err != nil || len(entries) == 0 {
		return nil, err
	}
	found := Leftovers{}
	err = scan(fab, Collection, "", func(key string, doc value.Value) bool {
		head, _, _ := strings.Cut(key, ":")
		if name, n := catalog.SplitKey(head); entries[name].HasEnded(n) {
			key = strings.Clone(key)
			found[key] = decode(key, doc.Clone())
		}
		return true
	})
	return found, err
}

// readEntries returns the catalogue entries by name.
func readEntries(fab *fabric.Fabric) (map[string]catalog.Entry, error) {
	entries := map[string]catalog.Entry{}
	return entries, scan(fab, Collection, catalog.EntryKey(""), func(key string, doc value.Value) bool {
		name, isEntry := catalog.CutEntryKey(key)
		if isEntry {
			entries[strings.Clone(name)] = catalog.Read(doc.Clone())
		}
		return isEntry
	})
}

// Keys returns the sorted keys.
func (l Leftovers) Keys() []string { return slices.Sorted(maps.Keys(l)) }

// RemoveLeftovers deletes the leftovers of a fabric.
func RemoveLeftovers(ctx context.Context, fab *fabric.Fabric) error {
	const keysPerCommit = 100
	found, err := FindLeftovers(fab)
	if err != nil {
		return err
	}
	for keys := range slices.Chunk(found.Keys(), keysPerCommit) {
		var t fabric.Transaction
		var versions []Function
		for _, key := range keys {
			if f := found[key]; f.Version == "" {
				t.Writes = append(t.Writes, fabric.NewWrite(fabric.Remove, Collection, key, value.Null()))
			} else {
				t.Writes, versions = append(t.Writes, versionRemovals(&f)...), append(versions, f)
			}
		}
		for i := range t.Writes {
			t.Writes[i].IgnoreAbsent = true // every location removes them
		}
		if err := noteActions(ctx, fab, &t, versions); err != nil {
			return err
		}
		if _, err := fab.Commit(ctx, t); err != nil {
			return err
		}
	}
	return nil
}
