package access

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// A user's grants map resources to access levels, as in {"collection/*": rw, "stream/orders": ro}. A message stream is stored as a
// collection, and inherits the level of collections unless a grant on streams overrides it. This file builds a second map for checking
// access to streams, in which "stream/orders" is rekeyed as "collection/orders", so that the same checks serve both.

// streamLevels returns the access levels (rw, ro, ...) that apply to streams, keyed like those of collections. It returns nil
// if no level names a stream.
func streamLevels(levels map[string]Level) map[string]Level {
	streams := map[string]Level{}
	for subject, level := range levels {
		if name, isStream := strings.CutPrefix(subject, KindStream+"/"); isStream {
			// A stream can be named with and without a prefix, and no spelling may undo the restriction of another.
			for _, stored := range storedStreamNames(name) {
				resource := KindCollection + "/" + stored
				streams[resource] = intersectLevels(cmp.Or(streams[resource], ReadWrite), level)
			}
		}
	}
	if len(streams) == 0 {
		return nil
	}
	out := maps.Clone(levels)
	maps.Copy(out, streams)
	return out
}

// bareStreamName removes the prefixes that clients written for Macrometa, a service whose API Selvedge supports, add to stream names.
func bareStreamName(name string) string {
	return strings.TrimPrefix(strings.TrimPrefix(name, "c8globals."), "c8locals.")
}

// storedStreamNames lists the names under which the stream of a level can be stored. It has a prefix if its bare name is taken.
func storedStreamNames(name string) []string {
	switch bare := bareStreamName(name); {
	case bare == Default:
		return []string{bare}
	case bare != name:
		return []string{bare, name}
	}
	return []string{name, "c8globals." + name, "c8locals." + name}
}

// withoutStreamPrefixes adds, under the bare name of each stream, the level that streamLevels chooses for it.
func withoutStreamPrefixes(levels map[string]Level) map[string]Level {
	out := maps.Clone(levels)
	for resource, l := range onlyStreamLevels(levels) {
		if name, ok := strings.CutPrefix(resource, KindCollection+"/"); ok && name == bareStreamName(name) {
			out[KindStream+"/"+name] = l
		}
	}
	return out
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
