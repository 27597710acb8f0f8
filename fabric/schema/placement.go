package schema

import "github.com/selvedge-db/selvedge/region"

// ExtraPlacement is the option of a placed collection, whose rows are stored in regions: child fabrics that only some locations hold.
// If two locations create a collection concurrently and only one sets the option, the collection is placed.
const ExtraPlacement = "placement"

// PlacementOf reads the placement from the options in CollectionSpec.Extra. It returns nil for none.
func PlacementOf(extra map[string]string) *region.Placement {
	return readPlacement(extra[ExtraPlacement])
}

func readPlacement(text string) *region.Placement {
	if text == "" {
		return nil
	}
	p, err := region.ParsePlacement([]byte(text))
	if err != nil {
		return &region.Placement{} // it includes no region, so no row is stored in the wrong place
	}
	return p
}

// HasPlaced reports whether any live collection has a placement.
func (s *Schema) HasPlaced() bool { return s.placed > 0 }
