package fabric

import "github.com/selvedge-db/selvedge/value"

const (
	// RetainsOption in CollectionSpec.Extra marks a collection of retained messages. A user's collection with such a name has rights of its own.
	RetainsOption = "retains"
	// RetainedCopy is the member of its documents that encodes the whole message, and that subscribers get.
	RetainedCopy = "message"
)

// withoutStaleCopy removes RetainedCopy from a document whose other members were edited, so that subscribers get the edit.
func withoutStaleCopy(before, after value.Value) value.Value {
	old, _ := before.Get(RetainedCopy)
	if kept, _ := after.Get(RetainedCopy); old.Str() != "" && kept.Str() == old.Str() && !value.Identical(before, after) {
		return after.Without(RetainedCopy)
	}
	return after
}
