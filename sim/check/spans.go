package check

import "encoding/json"

// EndsAfterStart reports whether a document's end is after its start, if it has both. It is an independent implementation of the
// check "end > start".
func EndsAfterStart(text []byte) bool {
	var doc struct{ Start, End *float64 }
	if json.Unmarshal(text, &doc) != nil {
		return false
	}
	return doc.Start == nil || doc.End == nil || *doc.End > *doc.Start
}
