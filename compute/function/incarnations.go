package function

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/catalog"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

// The versions, timers and subscriptions of a function belong to an incarnation of its name (see package catalog).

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

// attach sets next.Attachment, and returns the new value of streamsField, which is null if the head needs none.
func (active activeVersion) attach(fab *fabric.Fabric, next, previous *Function) value.Value {
	streams, numbered := active.head.Get(streamsField)
	switch next.Attachment = 0; {
	case next.Stream == previous.Stream:
		next.Attachment = previous.Attachment
	case next.Stream != "" && (numbered || next.Incarnation > 0 || usesCatalog(fab, active.entry)):
		stored, _ := streams.Get(next.Stream)
		var patch value.Value
		next.Attachment, patch = catalog.Read(stored).Create(next.Since)
		return value.Object(slices.Clone(streams.Members())...).With(next.Stream, catalog.Apply(stored, patch))
	}
	return streams
}

// Tag tells the function from the earlier and later ones of its name. It names the timers, and the subscriptions of its own streams.
func (f *Function) Tag() string {
	if f.Incarnation == 0 {
		return strconv.FormatInt(f.Created, 36)
	}
	return f.Incarnation.Tag()
}

// StreamTag names the subscription of Stream. It changes each time the function is attached to a stream, so that a location that learns
// of a change late removes only the obsolete subscription.
func (f *Function) StreamTag() string {
	if f.Attachment == 0 {
		return strconv.FormatInt(f.Since, 36)
	}
	return f.Incarnation.Tag() + f.Attachment.Tag()
}

// Succeeds reports whether a Tag is that of an earlier function of the name.
func (f *Function) Succeeds(tag string) bool {
	if n, ok := catalog.ParseTag(tag); ok {
		return n < f.Incarnation
	}
	created, err := strconv.ParseInt(tag, 36, 64)
	return err == nil && (f.Incarnation > 0 || created < f.Created)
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
