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
	entry                     catalog.Entry
	head                      value.Value // null if the function does not exist
	version                   string
	since, created, activated int64
	incarnation               catalog.Incarnation
	dropped                   bool            // see droppedField
	concurrent                []activeVersion // the heads of the other live incarnations
}

func decodeActive(head value.Value, n catalog.Incarnation) (active activeVersion) {
	v, _ := head.Get("use")
	version, rest, _ := strings.Cut(v.Str(), " ")
	var numbers [3]int64 // missing ones read as 0
	for i := 0; i < len(numbers) && rest != ""; i++ {
		var digits string
		digits, rest, _ = strings.Cut(rest, " ")
		numbers[i], _ = strconv.ParseInt(digits, 10, 64)
	}
	active.head, active.version, active.since, active.created, active.activated = head, version, numbers[0], numbers[1], numbers[2]
	active.incarnation, active.dropped = n, isMarkedDropped(head, active.created)
	return active
}

// add joins the head of another live incarnation. The one that was activated last is the active version.
func (active *activeVersion) add(other activeVersion) {
	if active.head.IsNull() || cmp.Or(cmp.Compare(other.activated, active.activated), cmp.Compare(other.incarnation, active.incarnation)) > 0 {
		other.entry, other.concurrent, active.concurrent = active.entry, active.concurrent, nil
		*active, other = other, *active
	}
	if !other.head.IsNull() {
		active.concurrent = append(active.concurrent, other)
	}
}

// own returns a Function with the identity and the times of this head alone.
func (active activeVersion) own(stream string) Function {
	f := Function{Stream: stream, Incarnation: active.incarnation, Since: active.since, Created: active.created}
	adoptSubscribed(active.head, &f)
	return f
}

// complete sets the fields that only the active version has.
func (active activeVersion) complete(f *Function) {
	global, _ := active.head.Get(globalStreamField)
	f.globalStream = f.Stream != "" && global.Str() == f.Stream
	local, _ := active.head.Get(localStreamField)
	f.localStream = f.Stream != "" && local.Str() == f.Stream
	own := active.own(f.Stream)
	f.entry, f.Incarnation, f.Since, f.Created = active.entry, own.Incarnation, own.Since, own.Created
	for _, n := range active.entry.Live {
		if n != active.incarnation {
			f.ConcurrentTags = append(f.ConcurrentTags, n.Tag())
		}
	}
	for _, ms := range active.creations() {
		if ms != own.Created {
			f.ConcurrentTags = append(f.ConcurrentTags, timeTag(ms))
		}
	}
	for i := range active.concurrent {
		other := active.concurrent[i].own(f.Stream)
		if f.Created = min(f.Created, other.Created); other.Incarnation == 0 {
			f.ConcurrentTags = append(f.ConcurrentTags, other.Tag())
		}
	}
	f.setAttachment(active.streams())
	traced, _ := active.head.Get(tracedField)
	f.TracedMs = scope.TracedSince(traced.Str(), f.Created)
}

// replace returns the head that makes next the active version. previous may be empty.
func (active activeVersion) replace(ctx context.Context, fab *fabric.Fabric, now int64, next, previous *Function) value.Value {
	next.Since, next.Created = max(now, previous.Since+1), now // Since can name the subscription, and must not repeat
	if previous.Created > 0 {
		next.Created = previous.Created
	}
	if previous.Stream == next.Stream && previous.Since > 0 {
		next.Since = previous.Since
	}
	next.entry, next.ConcurrentTags = active.entry, slices.Clone(previous.ConcurrentTags)
	if i := slices.Index(next.ConcurrentTags, next.Tag()); i >= 0 {
		next.ConcurrentTags[i] = previous.Tag()
	}
	use := fmt.Sprint(next.Version, " ", next.Since, " ", next.Created)
	if next.Incarnation > 0 {
		use = fmt.Sprint(use, " ", max(now, active.activated+1))
	}
	head := active.markCreations(singleField("use", value.String(use)), next)
	streams := active.attach(fab, next, previous)
	if next.setAttachment(streams); !streams.IsNull() {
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

// findEntry returns the catalogue entry of a name, or ErrNotFound if no function can have the name.
func findEntry(ctx context.Context, fab *fabric.Fabric, name string) (catalog.Entry, error) {
	if name == "" || strings.ContainsAny(name, ":@") { // it would be the key of another document
		return catalog.Entry{}, ErrNotFound
	}
	stored, found, err := readStored(ctx, fab, Collection, catalog.EntryKey(name))
	if !found {
		return catalog.Entry{}, err
	}
	return catalog.Read(value.Lazy(stored.Text)), nil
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
	active, activeKey := activeVersion{entry: entry}, ""
	var room [2]catalog.Incarnation
	for _, n := range appendCandidates(room[:0], entry) {
		key := n.Key(name)
		head, found, err := read(ctx, fab, Collection, key)
		if err != nil {
			return activeVersion{entry: entry}, Function{}, err
		}
		if other := decodeActive(head, n); found && !other.dropped {
			if active.add(other); active.incarnation == n {
				activeKey = key
			}
		}
	}
	if active.head.IsNull() {
		return active, Function{}, ErrNotFound
	}
	f, err := readVersion(ctx, fab, activeKey+":"+active.version)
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
	for _, n := range withVersions(entry) {
		if f, err := readVersion(ctx, fab, n.Key(name)+":"+version); !errors.Is(err, ErrVersionNotFound) {
			return f, err
		}
	}
	return Function{}, ErrVersionNotFound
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
	byName := map[string]activeVersion{}
	err := scan(fab, Collection, "", func(key string, doc value.Value) bool { // entries sort first, and a head before its versions
		headKey, version, isVersion := strings.Cut(key, ":")
		if name, isEntry := catalog.CutEntryKey(key); isEntry {
			entries[strings.Clone(name)] = catalog.Read(doc.Clone())
		} else if !isVersion {
			key = strings.Clone(key)
			name, n := catalog.SplitKey(key)
			if head, active := decodeActive(doc.Clone(), n), byName[name]; !head.dropped && !entries[name].HasEnded(n) {
				active.entry = entries[name]
				active.add(head)
				heads[key], byName[name] = head, active
			}
		} else if head, live := heads[headKey]; live && head.version == version {
			out = append(out, decode(strings.Clone(key), doc.Clone()))
		}
		return true
	})
	out = slices.DeleteFunc(out, func(f Function) bool { return f.Incarnation != byName[f.Name].incarnation })
	for i := range out {
		byName[out[i].Name].complete(&out[i])
	}
	slices.SortFunc(out, func(a, b Function) int { return strings.Compare(a.Name, b.Name) })
	return out, err
}
