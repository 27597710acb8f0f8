package scope

import (
	"bytes"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
)

// unnamed follows the name of a shard, and stands for data subjects whose names did not fit into a key. All erasures in the shard wait
// while something has it.
const unnamed = ":unnamed=;"

// FitSubjects returns a result of fabric.JoinSubjects that has at most limit bytes. In a shard, a mark replaces the subjects that do not
// fit. Elsewhere it returns "" then.
func FitSubjects(regionName, key string, limit int) string {
	if len(key) <= limit {
		return key
	}
	if _, isShard := region.CutShard(regionName); !isShard {
		return ""
	}
	first, _ := region.SubjectOf(key)
	if key = fabric.JoinSubjects(first, regionName+unnamed); len(key) <= limit {
		return key
	}
	return fabric.JoinSubjects("", regionName+unnamed)
}

// HasUnnamed reports whether some stored bytes of a shard have the mark of FitSubjects.
func HasUnnamed(shard string, stored ...[]byte) bool {
	for _, text := range stored {
		if bytes.Contains(text, []byte(shard+unnamed)) {
			return true
		}
	}
	return false
}
