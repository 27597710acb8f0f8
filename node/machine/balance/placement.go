package balance

import (
	"cmp"
	"slices"
)

// Candidate is a replica set that could take a new fabric, region or shard.
type Candidate struct {
	Name                 string
	FreeBytes, DiskBytes int64 // zero if the set does not answer
	Scopes               int   // all that it serves
	Siblings             int   // the regions and shards of the same fabric among them
}

// maxDiskShare is how full a disk may get by a choice of this package.
const maxDiskShare = 0.8

// ChooseSet returns the set with the fewest siblings, then the most free disk, then the fewest scopes. It avoids nearly full disks unless
// all are, and returns fallback if no set answers.
func ChooseSet(all []Candidate, fallback string) string {
	sets := slices.DeleteFunc(slices.Clone(all), func(c Candidate) bool { return c.DiskBytes == 0 })
	if len(sets) == 0 {
		return fallback
	}
	isFull := func(c Candidate) bool { return float64(c.FreeBytes) < (1-maxDiskShare)*float64(c.DiskBytes) }
	if roomy := slices.DeleteFunc(slices.Clone(sets), isFull); len(roomy) > 0 {
		sets = roomy
	}
	// New scopes are empty, so a small difference in free space would send all of them to one set.
	most := slices.MaxFunc(sets, func(a, b Candidate) int { return cmp.Compare(a.FreeBytes, b.FreeBytes) }).FreeBytes
	tenthsLess := func(c Candidate) int64 { return (most - c.FreeBytes) / (most/10 + 1) }
	return slices.MinFunc(sets, func(a, b Candidate) int {
		return cmp.Or(cmp.Compare(a.Siblings, b.Siblings), cmp.Compare(tenthsLess(a), tenthsLess(b)), cmp.Compare(a.Scopes, b.Scopes))
	}).Name
}
