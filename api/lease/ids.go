package lease

import (
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/region"
)

// The id of a cursor, transaction or job is a number. In a region (a part of a database that only some locations store) it is
// NUMBER.REGION.LOCATION, so that any location or machine can route it without state.

// Place returns the region and the location that an id names. Both are empty for an id that was issued outside any region.
func Place(id string) (region, location string) {
	_, place, _ := strings.Cut(id, ".")
	if region, location, _ = strings.Cut(place, "."); location == "" {
		return "", ""
	}
	return region, location
}

// suffix returns ".REGION.LOCATION" if the owner's fabric is a region, else "". A Book is the registry of leased items that issues the ids.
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
