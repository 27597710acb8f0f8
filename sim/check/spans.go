package check

import "encoding/json"

// Ordered reports whether a document's end is after its start, if it has both. It is an independent implementation of the
// check "end > start".
func Ordered(text []byte) bool {
	var doc struct{ Start, End *float64 }
	if json.Unmarshal(text, &doc) != nil {
		return false
	}
	return doc.Start == nil || doc.End == nil || *doc.End > *doc.Start
}
