package access

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// streamLevels returns the access levels (rw, ro, ...) that apply to streams, keyed like those of collections. It returns nil
// if no level names a stream.
func streamLevels(levels map[string]Level) map[string]Level {
	var out map[string]Level
	// Sorted, so that the same level always wins if a stream is named both with and without a prefix.
	for _, subject := range slices.Sorted(maps.Keys(levels)) {
		name, isStream := strings.CutPrefix(subject, KindStream+"/")
		if !isStream {
			continue
		}
		if out == nil {
			out = maps.Clone(levels)
		}
		// Macrometa clients add these prefixes to stream names.
		name = strings.TrimPrefix(strings.TrimPrefix(name, "c8globals."), "c8locals.")
		out[KindCollection+"/"+name] = levels[subject]
	}
	return out
}

// cappedStreamLevels is streamLevels with caps: the upper bounds that grants for all fabrics impose. It translates both before
// it combines them, so that a cap on one kind of resource cannot raise the level of the other.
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
	// The default comes first, because named streams fall back to it.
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
