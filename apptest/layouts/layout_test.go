package layouts

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// hub is a location of every fabric, and a member of every region.
const hub = "fra"

// layout says where a fabric keeps the rows of its application.
type layout struct {
	name      string
	edition   int
	locations []string
	machines  int                 // of each location, if it has several
	sets      int                 // of each location, if it has several
	shards    int                 // 0 unless the collections are sharded
	shardBy   string              // of documents; key-values and messages are always sharded by key
	outside   region.Policy       // of the regions eu and us; empty unless the collections are placed in them
	members   map[string][]string // of the regions, and of shards that have their own locations
}

func plainLayout() layout { return layout{name: "plain", edition: 1, locations: []string{hub}} }

// allLayouts gives each kind of layout both editions between them, so that a few seeds cover both.
func allLayouts() []layout {
	three := []string{hub, "syd", "tok"}
	regions := map[string][]string{"eu": {hub, "syd"}, "us": {hub, "tok"}}
	return []layout{
		{name: "by-key", edition: 2, locations: three[:1], shards: 4, shardBy: "_key"},
		{name: "by-field", edition: 1, locations: three[:2], shards: 2, shardBy: "team"},
		{name: "spread", edition: 2, locations: three, shards: 2, shardBy: "_key", members: map[string][]string{"s1of2": {"syd"}, "s2of2": {"tok"}}},
		{name: "refuse", edition: 2, locations: three, outside: region.Refuse, members: regions},
		{name: "aggregates", edition: 1, locations: three, outside: region.Aggregates, members: regions},
		{name: "forward", edition: 1, locations: three, outside: region.Forward, members: regions},
		{name: "machines", edition: 1, locations: three[:1], machines: 3, shards: 3, shardBy: "_key"},
		{name: "sets", edition: 2, locations: three[:1], sets: 3, shards: 4, shardBy: "_key"},
		{name: "sets-refuse", edition: 1, locations: three[:1], sets: 3, outside: region.Refuse, members: map[string][]string{"eu": {hub}, "us": {hub}}},
	}
}

// inEdition returns the layout in an edition. With 0 it keeps its own.
func (l layout) inEdition(edition int) layout {
	l.edition = cmp.Or(edition, l.edition)
	return l
}

// size returns the number of machines in a location.
func (l layout) size() int { return max(l.machines, 1) * max(l.sets, 1) }

// machineNames returns the machines of the layout's planet.
func (l layout) machineNames() (names []string) {
	if l.size() == 1 {
		return []string{hub, "syd", "tok"}
	}
	for set := range max(l.sets, 1) {
		for machine := range max(l.machines, 1) {
			names = append(names, fmt.Sprintf("%s/%c%d", hub, 'a'+set, machine+1))
		}
	}
	return names
}

func (l layout) hasRegions() bool { return l.outside != "" }

func (l layout) isRestricted() bool { return l.hasRegions() && l.outside != region.Forward }

// placement returns the placement of a collection whose field names the region or the data subject of a row.
func (l layout) placement(field string) string {
	switch {
	case l.hasRegions():
		return fmt.Sprintf(`{"by":%q}`, field)
	case l.shards == 0:
		return "null"
	case field != "_key" && field != "meter": // key-values, messages and points have no choice
		field = l.shardBy
	}
	if field == "team" {
		return fmt.Sprintf(`{"shardBy":"team","shards":%d,"keys":"any"}`, l.shards)
	}
	return fmt.Sprintf(`{"shardBy":%q,"shards":%d}`, field, l.shards)
}

func (l layout) shardOf(k key) string {
	hashed := k.team()
	if l.shardBy == "_key" || k.placesItself() {
		hashed = string(k)
	}
	shard, _ := (&region.Placement{ShardBy: l.shardBy, Shards: l.shards}).RegionOfValue(value.String(hashed)) // every string has a shard
	return shard
}

// key is the key of a row in a plain fabric. o17b2 is order 2 of customer b in seed 17, and that customer is c17b0.
type key string

const keyPattern = `[a-z]\d+[a-f]\d`

func (k key) customer() key { return "c" + k[1:len(k)-1] + "0" }

func (k key) team() string { return "team" + string(k[1:len(k)-1]) }

// placesItself reports whether the row is a key-value or a message, which have no placing field but the key.
func (k key) placesItself() bool { return strings.Contains("vm", string(k[0])) }

func (k key) firstRegion() string { return [2]string{"us", "eu"}[k[len(k)-2]%2] }
