package queryworker

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// Documents merge by field, which could combine the text of one change with the defaults or the editor of another. So each change also
// stores its fields in an array, which merges whole, and names that copy:
//
//	{..., "version": "version:HASH", "version:HASH": [{...}]}
//
// A change removes the copies that it has seen, so only concurrent changes leave several.
const (
	versionField  = "version"
	versionPrefix = versionField + ":"
)

// stored returns the document of a saved query, with its copy.
func (w *Worker) stored() value.Value {
	doc := w.document()
	name := fmt.Sprintf("%s%.12x", versionPrefix, sha256.Sum256(value.AppendJSON(nil, doc)))
	return doc.With(versionField, value.String(name)).With(name, value.Array(doc))
}

// winningVersion returns the fields of the latest of concurrent changes. It returns doc if there were none, or if its text was written
// directly to the collection.
func winningVersion(doc value.Value) value.Value {
	name, _ := doc.Get(versionField)
	text, _ := doc.Get("value")
	winner, copies, knownText := doc, 0, false
	for _, m := range doc.Members() {
		if !strings.HasPrefix(m.Name, versionPrefix) {
			continue
		}
		for _, version := range m.Value.Items() {
			copies++
			own, _ := version.Get("value")
			knownText = knownText || own.Str() == text.Str()
			if m.Name == name.Str() {
				winner = version
			}
		}
	}
	if copies < 2 || !knownText {
		return doc
	}
	return winner
}
