package api

import (
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// ParseServed reverses Document.AppendServed. The text must be canonical JSON.
//
// Deprecated: nothing uses it any more.
func ParseServed(collection string, text []byte) (d Document, ok bool) {
	served := value.Lazy(text)
	key, _ := served.Get("_key")
	rev, _ := served.Get("_rev")
	d = Document{Collection: collection, Key: key.Str(), Text: value.AppendJSON(nil, served.Without("_id").Without("_key").Without("_rev"))}
	d.Stamp, d.Hash, ok = fabric.ParseRev(rev.Str())
	return d, ok
}
