package publicfiles

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// Of two concurrent writes of an option of a collection, the later wins, which could undo a withdrawal. So each declaration has an
// option of its own, and empties those that its location has seen. Concurrent declarations all stay, and only what each of them
// publishes is public.

const optionPrefix = "publicFiles:"

// Stored returns the declaration that is in force, given the options of a collection.
func Stored(options map[string]string) Declaration {
	var all []Declaration
	for name, text := range options {
		if text == "" || !strings.HasPrefix(name, optionPrefix) {
			continue
		}
		var d Declaration
		if json.Unmarshal([]byte(text), &d) != nil {
			return Declaration{}
		}
		all = append(all, d)
	}
	if len(all) == 0 {
		return Declaration{}
	}
	common := all[0]
	for _, d := range all[1:] {
		common = Intersect(common, d)
	}
	return common
}

// Replace returns the options to write, so that d replaces the declarations among the stored ones. The id must be unique.
func Replace(stored map[string]string, d Declaration, id string) map[string]string {
	writes := map[string]string{optionPrefix + id: d.Text()}
	for name, text := range stored {
		if text != "" && strings.HasPrefix(name, optionPrefix) {
			writes[name] = ""
		}
	}
	return writes
}

// Intersect returns what both declarations publish. It is commutative and associative.
func Intersect(a, b Declaration) Declaration {
	both := Declaration{Originals: a.Originals && b.Originals, Sizes: maps.Clone(a.Sizes), Names: a.Names}
	maps.DeleteFunc(both.Sizes, func(name string, size Size) bool { return b.Sizes[name] != size })
	if len(a.Names) == 0 {
		both.Names = b.Names
	} else if len(b.Names) > 0 {
		both.Names = slices.DeleteFunc(slices.Clone(a.Names), func(name string) bool { return !slices.Contains(b.Names, name) })
	}
	if both.IsPrivate() || len(both.Names) == 0 && len(a.Names) > 0 {
		return Declaration{}
	}
	if a.MaxAge != nil || b.MaxAge != nil {
		both.MaxAge = new(min(a.CacheSeconds(), b.CacheSeconds()))
	}
	return both
}
