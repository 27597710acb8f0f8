package lease

import (
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/region"
)

// A client refers to its open cursor, transaction or job by an id, which a Book (the registry of such items) issues. Usually the id is a
// number. But rows that only certain locations may store, say those in the EU, live in a separate database called a region, and the
// client's requests may arrive elsewhere. An id in a region is therefore NUMBER.REGION.LOCATION, so that any location or machine can route
// a request to the issuer without keeping state.

// ParseID returns the region and the location that an id names. Both are empty for an id that was issued outside any region.
func ParseID(id string) (region, location string) {
	_, place, _ := strings.Cut(id, ".")
	if region, location, _ = strings.Cut(place, "."); location == "" {
		return "", ""
	}
	return region, location
}

// suffix returns ".REGION.LOCATION" if owner, the caller that opened the item, did so in a region, and "" otherwise.
func (b *Book[T]) suffix(owner Owner) string {
	if _, name := region.SplitFabric(owner.Fabric); name != "" {
		return "." + name + "." + b.Location
	}
	return ""
}

func (b *Book[T]) formatID(owner Owner, number uint64) string {
	return strconv.FormatUint(number, 10) + b.suffix(owner)
}

func (b *Book[T]) parseID(owner Owner, id string) (uint64, error) {
	number, ok := strings.CutSuffix(id, b.suffix(owner))
	if !ok {
		return 0, ErrUnknown
	}
	return strconv.ParseUint(number, 10, 64)
}
