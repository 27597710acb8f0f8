package access

import (
	"maps"
	"slices"
	"strings"
)

// streamLevels returns the levels that count for streams, in the form of those of collections. It returns nil if no level is about streams.
func streamLevels(levels map[string]Level) map[string]Level {
	var out map[string]Level
	// The order decides between two spellings of one name.
	for _, subject := range slices.Sorted(maps.Keys(levels)) {
		name, isStream := strings.CutPrefix(subject, KindStream+"/")
		if !isStream {
			continue
		}
		if out == nil {
			out = maps.Clone(levels)
		}
		// Clients of the reference system put these in front of the names of streams.
		name = strings.TrimPrefix(strings.TrimPrefix(name, "c8globals."), "c8locals.")
		out[KindCollection+"/"+name] = levels[subject]
	}
	return out
}
