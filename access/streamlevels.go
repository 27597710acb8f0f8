package access

import (
	"maps"
	"slices"
	"strings"
)

// streamLevels returns the levels that apply to streams, keyed like those of collections. It
// returns nil if no level names a stream.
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

// cappedStreamLevels is streamLevels with caps. It translates both before it combines
// them, so that a cap on one kind of resource cannot raise the level of the other.
func cappedStreamLevels(levels, caps map[string]Level) map[string]Level {
	streamCaps := streamLevels(caps)
	if streamCaps == nil {
		streamCaps = caps
	}
	if streams := streamLevels(levels); streams != nil {
		return capLevels(streams, streamCaps)
	}
	if streams := capLevels(levels, streamCaps); !maps.Equal(streams, capLevels(levels, caps)) {
		return streams
	}
	return nil
}
