package api

import (
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
)

// extraConsistency is the key in CollectionSpec.Extra of the default consistency level for reads: session (no older than what the
// client has seen), bounded=AGE (also at most AGE stale) or stable (only writes that every location has).
const extraConsistency = "consistency"

// parseDefaultLevel validates a default level and returns the text to store, or "" for none. If the collection is declared strong, one
// location at a time writes each document, and reads by key default to "strong" (linearizable), so that level is not stored.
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
		return "", Fail(BadParameter, "consistency is eventual: want session, bounded=500ms or stable; eventual can be set only per request")
	}
	return text, nil
}

// defaultLevel returns the consistency level for a read whose request names none.
func defaultLevel(coll *fabric.Collection, byKey bool) level {
	if text := coll.Extra[extraConsistency]; text != "" {
		if l, err := parseLevel(text); err == nil { // else a newer version wrote it
			return l
		}
	}
	return level{session: true, strong: byKey && coll.Promises.Strong()}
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
