package distribute

import (
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
)

// CheckSharedStatistics refuses to add up the term statistics of regions unless each lets its data pass through other locations.
func CheckSharedStatistics(c *rows.Collection, regions []region.Region) error {
	for _, r := range regions {
		if r.Outside != region.Forward && len(regions) > 1 {
			return refuse("the scores of a search in %s depend on the words of all its regions, but those of region %s may not leave it: "+
				"%s, or search without BM25() and TFIDF()", c.Name, r.Name, regionHeaderHint)
		}
	}
	return nil
}
