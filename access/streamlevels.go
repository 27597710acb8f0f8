package access

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/internal/streamname"
)

// A user's grants map resources to access levels, as in {"collection/*": rw, "stream/orders": ro}. A message stream is stored as a
// collection, and inherits the level of collections unless a grant on streams overrides it. This file builds a second map for checking
// access to streams, in which "stream/orders" is rekeyed as "collection/orders", so that the same checks serve both.

// A level on a prefixed name, such as c8locals.orders, is stored under one of these kinds of resources. They differ in what the level
// means for the stream of the other kind.
//
//	              if it takes either prefix   else, while it is the only one   beside a stream of the level's kind
//	kindExisting  nothing                     nothing                          nothing
//	kindExpected  covers it                   can lower its level              nothing
//	KindStream    covers it                   covers it                        can lower its level
//
// KindStream is what earlier versions stored, which knew only one stream.
const (
	kindExisting = "existing-stream" // the stream existed when the level was set
	kindExpected = "expected-stream" // it did not
)

var streamResourceKinds = [...]string{KindStream, kindExisting, kindExpected}

// streamLevels returns the access levels (rw, ro, ...) that apply to streams, keyed like those of collections. It returns nil
// if no level has the bare name of a stream.
func streamLevels(levels map[string]Level) (out map[string]Level) {
	for subject, level := range levels {
		if name, isStream := strings.CutPrefix(subject, KindStream+"/"); isStream && name == bareStreamName(name) {
			if out == nil {
				out = maps.Clone(levels)
			}
			out[KindCollection+"/"+name] = level
		}
	}
	return out
}

// bareStreamName removes the prefixes that clients written for Macrometa, a service whose API Selvedge supports, add to stream names.
func bareStreamName(name string) string { return streamname.Bare(streamname.Bare(name)) }

// isPrefixedStream reports whether a resource is a stream with a prefixed name.
func isPrefixedStream(resource string) bool {
	kind, name, _ := strings.Cut(resource, "/")
	return name != bareStreamName(name) && slices.Contains(streamResourceKinds[:], kind)
}

// withBareNames adds, under the bare names, what the levels on prefixed names mean for the streams of a kind. No spelling may undo the
// restriction of another. areCaps says that the levels are only upper bounds.
func withBareNames(levels map[string]Level, kind policy.StreamKind, areCaps bool) map[string]Level {
	out, lowering := maps.Clone(levels), map[string]Level{}
	for resource, l := range levels {
		if !isPrefixedStream(resource) {
			continue
		}
		stored, name, _ := strings.Cut(resource, "/")
		_, local, _ := streamname.Split(name)
		name = bareStreamName(name)
		alone := kind&policy.PairedStream == 0
		switch bare := KindStream + "/" + name; {
		case local == (kind&policy.LocalStream != 0), name == Default, stored == KindStream && (alone || areCaps),
			stored == kindExpected && alone && kind&policy.ImpliedStream != 0:
			out[bare] = intersectLevels(cmp.Or(out[bare], ReadWrite), l)
		case stored == KindStream, stored == kindExpected && alone:
			lowering[name] = intersectLevels(cmp.Or(lowering[name], ReadWrite), l)
		}
	}
	for name, l := range lowering {
		if has := streamLevelAt(out, name, areCaps); intersectLevels(has, l) != has {
			out[KindStream+"/"+name] = intersectLevels(has, l)
		}
	}
	return out
}

// streamLevelAt returns the level of a stream by its bare name, which it may inherit from collections.
func streamLevelAt(levels map[string]Level, name string, areCaps bool) Level {
	l := cmp.Or(levels[KindStream+"/"+name], levels[KindCollection+"/"+name], levels[KindStream+"/"+Default], levels[KindCollection+"/"+Default], levels[""])
	if areCaps {
		return cmp.Or(l, ReadWrite)
	}
	return cmp.Or(l, NoAccess)
}

// levelsOfKind returns the levels, or the caps, as they apply to the streams of a kind. If a stream shares its name, or there is a level
// on all streams, a level on the collection of that name can only lower its level.
func levelsOfKind(levels map[string]Level, kind policy.StreamKind, areCaps bool) map[string]Level {
	inherited := withBareNames(levels, kind, areCaps)[KindStream+"/"+Default]
	if kind&policy.SharedName != 0 {
		inherited = cmp.Or(inherited, streamLevelAt(levels, Default, areCaps))
	} else if areCaps { // capInheritedLevels applies a cap on all streams
		inherited = ""
	}
	if inherited != "" {
		levels = maps.Clone(levels)
		for resource, l := range levels {
			if name, ok := strings.CutPrefix(resource, KindCollection+"/"); ok && name != Default && !strings.HasPrefix(name, "_") {
				levels[resource] = intersectLevels(l, inherited)
			}
		}
	}
	return withBareNames(levels, kind, areCaps)
}

// StreamsWithLevels lists the names under which a holder has levels on single streams of a fabric. These streams need not exist.
func (b *rolebook) StreamsWithLevels(h Holder, fabricName string) ([]string, error) {
	held, err := b.findPrivileges(h)
	if err != nil {
		return nil, err
	}
	var names []string
	for resource := range held.grants[fabricName] {
		if kind, name, _ := strings.Cut(resource, "/"); slices.Contains(streamResourceKinds[:], kind) && bareStreamName(name) != Default {
			names = append(names, name)
		}
	}
	return names, nil
}

// levelsOfStreamKinds returns cappedStreamLevels for each policy.StreamKind, or for as few as Rights.WithStreams needs. A nil element
// stands for the levels of collections.
func levelsOfStreamKinds(levels, caps map[string]Level) (out []map[string]Level) {
	kinds := policy.StreamKinds
	if !slices.ContainsFunc(slices.AppendSeq(slices.Collect(maps.Keys(levels)), maps.Keys(caps)), isPrefixedStream) {
		kinds = policy.SharedName + 1
	}
	collections := capLevels(levels, caps)
	for kind := range kinds {
		own, ownCaps := levelsOfKind(levels, kind, false), levelsOfKind(caps, kind, true)
		streams := cappedStreamLevels(own, ownCaps)
		if streams == nil {
			if streams = capLevels(own, ownCaps); maps.Equal(streams, collections) {
				streams = nil
			}
		}
		out = append(out, streams)
	}
	if len(out) == 2 && maps.Equal(out[0], out[1]) {
		return out[:1]
	}
	return out
}

// SetStreamGrant is SetGrant for a stream. exists says that the fabric has a stream of the kind that the prefix of the name tells.
func (b *rolebook) SetStreamGrant(ctx context.Context, h Holder, s Subject, l Level, exists bool) error {
	if !isPrefixedStream(s.resource()) {
		return b.SetGrant(ctx, h, s, l)
	}
	if err := checkGrant(h, s, l); err != nil {
		return err
	}
	held, err := b.findPrivileges(h)
	if err != nil {
		return err
	}
	changes := map[string]Level{}
	for _, kind := range streamResourceKinds {
		if resource := kind + "/" + s.Name; held.grants[s.Fabric][resource] != "" {
			changes[resource] = ""
		}
	}
	switch {
	case l == "" || bareStreamName(s.Name) == Default:
	case exists:
		s.Kind = kindExisting
	default:
		s.Kind = kindExpected
	}
	changes[s.resource()] = l
	return b.assign(ctx, h, s.Fabric, nil, changes)
}

// cappedStreamLevels is streamLevels with caps: the upper bounds that grants for all fabrics impose. It rekeys levels and caps before it
// combines them, so that a cap on streams cannot raise a level inherited from collections, or the reverse. It returns nil if streams need
// no map of their own.
func cappedStreamLevels(levels, caps map[string]Level) map[string]Level {
	streamCaps := streamLevels(caps)
	if streamCaps == nil {
		streamCaps = caps
	}
	own := onlyStreamLevels(levels)
	streams := maps.Clone(levels)
	maps.Copy(streams, own)
	streams = capInheritedLevels(capLevels(streams, streamCaps), own, onlyStreamLevels(caps))
	if own == nil && maps.Equal(streams, capLevels(levels, caps)) {
		return nil
	}
	return streams
}

// onlyStreamLevels is streamLevels without the levels that streams inherit from collections or the fabric.
func onlyStreamLevels(levels map[string]Level) map[string]Level {
	levels = maps.Clone(levels)
	maps.DeleteFunc(levels, func(resource string, _ Level) bool { return !strings.HasPrefix(resource, KindStream+"/") })
	return streamLevels(levels)
}

// capInheritedLevels applies caps on streams to the levels that streams inherit from collections.
// Only the levels in own, which were granted on streams, are exempt. All maps are keyed like collections.
func capInheritedLevels(levels, own, caps map[string]Level) map[string]Level {
	const wildcard = KindCollection + "/" + Default
	out := maps.Clone(levels)
	// The wildcard comes first, because named streams fall back to it.
	for _, resource := range slices.Concat([]string{wildcard}, slices.Collect(maps.Keys(levels)), slices.Collect(maps.Keys(caps))) {
		kind, name, _ := strings.Cut(resource, "/")
		limit := caps[resource]
		if limit == "" && own[wildcard] == "" {
			limit = caps[wildcard]
		}
		if kind != KindCollection || limit == "" || own[resource] != "" {
			continue
		}
		s := Subject{Kind: kind, Name: name}
		l := intersectLevels(cmp.Or(levels[resource], inheritedLevel(levels, s)), limit)
		if l != cmp.Or(out[resource], inheritedLevel(out, s)) {
			out[resource] = l
		}
	}
	return out
}
