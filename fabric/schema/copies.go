package schema

import (
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/region"
)

// The options of a collection that `selvedge collection copy` fills. They outlast its drop, as do its rows in the logs.
const (
	ExtraCopyOf       = "copyOf"       // the Key of the source
	ExtraFormerShards = "formerShards" // the smaller numbers of shards that its rows have had, as in "2 4"
)

// Option returns an entry of CollectionSpec.Extra, even if the collection was dropped.
func (d *Definition) Option(name string) string { return d.settings[extraPrefix+name].value().Str() }

// ParseFormerShards reads the option ExtraFormerShards.
func ParseFormerShards(text string) (counts []int) {
	for word := range strings.FieldsSeq(text) {
		if n, _ := strconv.Atoi(word); n > 0 {
			counts = append(counts, n)
		}
	}
	return counts
}

// FormerShard returns where the rows of a shard were among count shards. count divides the present number.
func FormerShard(shard string, count int) string {
	digits, _, _ := strings.Cut(strings.TrimPrefix(shard, "s"), "of")
	number, _ := strconv.Atoi(digits) // the name of a shard has them
	return region.ShardName((number-1)%count+1, count)
}
