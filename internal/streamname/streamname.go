// Package streamname spells the names of streams that share a name with a collection, or with a stream of the other kind. Such a
// stream has the prefix of its kind, as in c8locals.orders. No other name of a user has a dot.
package streamname

import "strings"

// The prefixes of replicated and unreplicated streams.
const (
	GlobalPrefix = "c8globals."
	LocalPrefix  = "c8locals."
)

// Prefixed returns a name with the prefix of a kind.
func Prefixed(name string, local bool) string {
	if local {
		return LocalPrefix + name
	}
	return GlobalPrefix + name
}

// Split separates a name from its prefix, if it has one.
func Split(name string) (bare string, local, prefixed bool) {
	if bare, ok := strings.CutPrefix(name, LocalPrefix); ok {
		return bare, true, true
	}
	bare, prefixed = strings.CutPrefix(name, GlobalPrefix)
	return bare, false, prefixed
}

// Bare returns a name without its prefix.
func Bare(name string) string {
	bare, _, _ := Split(name)
	return bare
}
