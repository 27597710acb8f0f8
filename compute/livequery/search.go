package livequery

import (
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/compute/live"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/query/fn"
)

// PollInterval is how soon an idle query notices what no change feed reports: other regions or search indexes.
const PollInterval = time.Second

// replacementTimeout is how long a live query waits for a dropped index or analyzer to be created again.
const replacementTimeout = 10 * time.Second

// SearchIndexes detects changes of the inverted and vector indexes of a fabric and its parent. The zero value knows no indexes.
type SearchIndexes struct {
	schemas [2]*schema.Schema
	indexes []string
}

// Changed reports whether an index was created, built or dropped since the last call.
func (s *SearchIndexes) Changed(f *fabric.Fabric) bool {
	schemas := [2]*schema.Schema{f.Schema()}
	if f.Scope.Region != "" {
		if parent := f.Scope.Parent(); parent != nil && parent.Here() {
			schemas[1] = parent.Schema()
		}
	}
	if schemas == s.schemas {
		return false
	}
	before := s.indexes
	s.schemas, s.indexes = schemas, nil
	for i, all := range schemas {
		if all == nil {
			continue
		}
		for _, coll := range all.All() {
			for _, x := range coll.Indexes {
				if x.IsSearch() {
					s.indexes = append(s.indexes, fmt.Sprintln(i, coll.Name, x.IndexSpec, x.Number, x.Ready))
				}
			}
		}
	}
	slices.Sort(s.indexes)
	return !slices.Equal(before, s.indexes)
}

// awaitsReplacement reports whether a failed run should be repeated, because an index or analyzer may be in the middle of its replacement.
func (e *execution) awaitsReplacement(err *errcode.Error, now time.Duration) bool {
	if !e.searches && !live.MayUseAnalyzers(e.key.text) {
		return false
	}
	if e.replaceBy == 0 || err.Code == errcode.IndexBuilding { // a build may take any time
		e.replaceBy = now + replacementTimeout
	}
	return now < e.replaceBy && (err.Code == errcode.IndexBuilding || err.Num == fn.ErrorNoFulltextIndex || err.Num == fn.ErrorSearch)
}
