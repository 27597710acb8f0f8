package schema

import "github.com/selvedge-db/selvedge/region"

// ExtraPlacement names the option that partitions a collection, for example to keep the rows of EU customers at EU locations. Its value,
// the placement, is the rule that assigns each row to a region: a partition that only certain locations store. A collection with this
// option is called placed. If two locations create a collection concurrently and only one sets the option, the collection is placed.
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

// HasPlaced reports whether any collection, other than a dropped one, has a placement.
func (s *Schema) HasPlaced() bool { return s.placed > 0 }

// ExtraBareKeys names the option of a sharded collection whose rows are identified by their bare keys. A collection that an older version
// has created lacks it: its programs know whole keys only, and may use one bare key in several shards.
const ExtraBareKeys = "bareKeys"

// HasChosenKeys reports whether a program can know the rows of a sharded collection by the bare keys that it has given them.
func (c *Collection) HasChosenKeys() bool {
	return c.Placement != nil && c.Placement.ShardBy != "" && !c.GeneratesKeys && c.Extra[ExtraBareKeys] != ""
}

// SharesBareKeys reports whether a new row needs a key that no other shard has.
func (c *Collection) SharesBareKeys() bool {
	return c.HasChosenKeys() && c.Placement.ShardBy != region.KeyField && c.HoldsDocuments()
}

// SortedBareKeys is the value of ExtraBareKeys with which queries also sort by bare keys.
const SortedBareKeys = "sorted"

// SortsByBareKeys reports whether queries order the rows of a sharded collection as those of a plain one.
func (c *Collection) SortsByBareKeys() bool {
	return c.HasChosenKeys() && c.Extra[ExtraBareKeys] == SortedBareKeys
}
