package function

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/internal/catalog"
	"github.com/selvedge-db/selvedge/value"
)

// activeVersion is the decoded head document of a function, with the entry of its name.
type activeVersion struct {
	entry          catalog.Entry
	head           value.Value // null if the function does not exist
	version        string
	since, created int64
	incarnation    catalog.Incarnation
	dropped        bool // see droppedField
}

func decodeActive(head value.Value) (active activeVersion) {
	v, _ := head.Get("use")
	version, rest, _ := strings.Cut(v.Str(), " ")
	var numbers [3]int64 // missing ones read as 0
	for i := 0; i < len(numbers) && rest != ""; i++ {
		var digits string
		digits, rest, _ = strings.Cut(rest, " ")
		numbers[i], _ = strconv.ParseInt(digits, 10, 64)
	}
	active.head, active.version, active.since, active.created = head, version, numbers[0], numbers[1]
	active.incarnation, active.dropped = catalog.Incarnation(numbers[2]), isMarkedDropped(head, active.created)
	return active
}

// complete sets the fields that only the active version has.
func (active activeVersion) complete(f *Function) {
	global, _ := active.head.Get(globalStreamField)
	f.globalStream = f.Stream != "" && global.Str() == f.Stream
	local, _ := active.head.Get(localStreamField)
	f.localStream = f.Stream != "" && local.Str() == f.Stream
	f.Incarnation, f.Since, f.Created = active.incarnation, active.since, active.created
	adoptSubscribed(active.head, f)
	if f.Incarnation > 0 && f.Incarnation == active.entry.Latest { // a concurrent first deployment may have been earlier
		f.Created = active.entry.CreatedMs
	}
	if stored, attached := active.head.At(value.Path{streamsField, f.Stream}); attached {
		attachment := catalog.Read(stored)
		f.Attachment, f.Since = attachment.Latest, attachment.CreatedMs
	}
	traced, _ := active.head.Get(tracedField)
	f.TracedMs = scope.TracedSince(traced.Str(), f.Created)
}

// replace returns the head that makes next the active version. previous may be empty.
func (active activeVersion) replace(ctx context.Context, fab *fabric.Fabric, now int64, next, previous *Function) value.Value {
	next.Since, next.Created = max(now, previous.Since+1), now // without an Attachment, Since names the subscription, and must not repeat
	if previous.Created > 0 {
		next.Created = previous.Created
	}
	if previous.Stream == next.Stream && previous.Since > 0 {
		next.Since = previous.Since
	}
	use := fmt.Sprint(next.Version, " ", next.Since, " ", next.Created)
	if next.Incarnation > 0 {
		use = fmt.Sprint(use, " ", int64(next.Incarnation))
	}
	head := singleField("use", value.String(use))
	if streams := active.attach(fab, next, previous); !streams.IsNull() {
		head = head.With(streamsField, streams)
	}
	if next.globalStream = attachesToGlobal(fab, next, previous); next.globalStream {
		head = head.With(globalStreamField, value.String(next.Stream))
	}
	if next.localStream = !next.globalStream && attachesToLocal(fab, next); next.localStream {
		head = head.With(localStreamField, value.String(next.Stream))
	}
	return markTraced(ctx, fab, head, next, previous).With(marksField, value.Bool(true))
}

// findEntry returns the catalogue entry of a name, with ErrNotFound if that shows the function to be absent.
func findEntry(ctx context.Context, fab *fabric.Fabric, name string) (catalog.Entry, error) {
	if name == "" || strings.ContainsAny(name, ":@") { // it would be the key of another document
		return catalog.Entry{}, ErrNotFound
	}
	stored, found, err := readStored(ctx, fab, Collection, catalog.EntryKey(name))
	if !found {
		return catalog.Entry{}, err
	}
	entry := catalog.Read(value.Lazy(stored.Text))
	if entry.Removed {
		err = ErrNotFound
	}
	return entry, err
}

// Find returns the active version of a function.
func Find(ctx context.Context, fab *fabric.Fabric, name string) (Function, error) {
	_, f, err := findActive(ctx, fab, name)
	return f, err
}

// findActive is Find, and also returns the head.
func findActive(ctx context.Context, fab *fabric.Fabric, name string) (activeVersion, Function, error) {
	switchedAt := changeset.SwitchedAt(fab)
	entry, err := findEntry(ctx, fab, name)
	if err != nil {
		return activeVersion{entry: entry}, Function{}, err
	}
	head, found, err := read(ctx, fab, Collection, entry.Latest.Key(name))
	active := decodeActive(head)
	if active.entry = entry; err != nil || !found || active.dropped {
		return activeVersion{entry: entry}, Function{}, cmp.Or(err, ErrNotFound)
	}
	f, err := readVersion(ctx, fab, entry.Latest.Key(name)+":"+active.version)
	active.complete(&f)
	f.SwitchedAt = switchedAt
	return active, f, err
}

// Version returns one version of a function.
func Version(ctx context.Context, fab *fabric.Fabric, name, version string) (Function, error) {
	entry, err := findEntry(ctx, fab, name)
	if errors.Is(err, ErrNotFound) {
		err = ErrVersionNotFound
	}
	if err != nil {
		return Function{}, err
	}
	return readVersion(ctx, fab, entry.Latest.Key(name)+":"+version)
}

func readVersion(ctx context.Context, fab *fabric.Fabric, key string) (Function, error) {
	doc, found, err := read(ctx, fab, Collection, key)
	if err != nil || !found {
		return Function{}, cmp.Or(err, ErrVersionNotFound)
	}
	return decode(key, doc), nil
}

// All returns the active version of every function, sorted by name.
func All(fab *fabric.Fabric) ([]Function, error) {
	entries, heads, out := map[string]catalog.Entry{}, map[string]activeVersion{}, []Function(nil)
	err := scan(fab, Collection, "", func(key string, doc value.Value) bool {
		headKey, version, isVersion := strings.Cut(key, ":")
		if name, isEntry := catalog.CutEntryKey(key); isEntry {
			entries[strings.Clone(name)] = catalog.Read(doc.Clone())
		} else if !isVersion {
			heads[strings.Clone(key)] = decodeActive(doc.Clone())
		} else if active := heads[headKey]; active.version == version && !active.dropped { // the head document sorts before its versions
			out = append(out, decode(strings.Clone(key), doc.Clone()))
		}
		return true
	})
	out = slices.DeleteFunc(out, func(f Function) bool { return entries[f.Name].HasEnded(f.Incarnation) })
	for i := range out {
		f := &out[i]
		active := heads[f.Incarnation.Key(f.Name)]
		active.entry = entries[f.Name]
		active.complete(f)
	}
	slices.SortFunc(out, func(a, b Function) int { return strings.Compare(a.Name, b.Name) })
	return out, err
}
