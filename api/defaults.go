package api

import (
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
)

// extraConsistency is the key in CollectionSpec.Extra of the collection's default consistency level, in the syntax of
// the header Selvedge-Consistency.
const extraConsistency = "consistency"

// parseDefaultLevel validates a collection's default consistency level. It returns "" for no default, and for "strong" on a
// strong collection (each document has one writing location at a time), where that is implied.
func parseDefaultLevel(text string, strong bool) (string, error) {
	text = strings.TrimSpace(text)
	if text == "" || text == "strong" && strong {
		return "", nil
	}
	switch l, err := parseLevel(text); {
	case err != nil:
		return "", Fail(BadParameter, "consistency is %s: want session, bounded=500ms or stable", quote(text))
	case l.strong:
		return "", Fail(BadParameter, `consistency is strong: declare "strong": true instead; single documents are then read at that level`)
	case !l.session:
		return "", Fail(BadParameter, "consistency is eventual: want session, bounded=500ms or stable; a request that needs less can say so itself")
	}
	return text, nil
}

// defaultLevel returns the consistency level for a read whose request names none. single marks a read by key, which is linearizable (level strong) in a strong collection.
func defaultLevel(coll *fabric.Collection, single bool) level {
	if text := coll.Extra[extraConsistency]; text != "" {
		if l, err := parseLevel(text); err == nil { // else a newer version wrote it
			return l
		}
	}
	return level{session: true, strong: single && coll.Promises.Strong()}
}

// defaultLevelText returns the default level as users see it.
func defaultLevelText(coll *fabric.Collection) string {
	if text := coll.Extra[extraConsistency]; text != "" {
		return text
	}
	if coll.Promises.Strong() {
		return "strong"
	}
	return "session"
}
