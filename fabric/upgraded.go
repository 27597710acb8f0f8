package fabric

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/internal/feature"
)

// A location that restarts in a partition cannot ask for the versions of the others. So it stores which members it has known to have
// feature.Repairs: their origins, followed by markers.

// A marker is the origin 0, which no member has. The previous release reads its own level from the first three.
const (
	levelMarker     = 0
	previousMarkers = 3
	repairsMarkers  = 4
)

// lastKnownLevel is Fabric.FeatureLevel or, while that is unknown, feature.Repairs if all members had that before the restart. It may be 0.
func lastKnownLevel(f *Fabric) uint32 {
	if level := f.FeatureLevel(); level != 0 {
		return level
	}
	core := f.Core()
	upgraded := map[uint32]int{}
	for rest := *core.promises.upgraded.Load(); len(rest) >= 4; rest = rest[4:] {
		upgraded[binary.BigEndian.Uint32(rest)]++
	}
	isUnknown := func(m member.Member) bool { return upgraded[uint32(m.Origin)] == 0 }
	if upgraded[levelMarker] < repairsMarkers || slices.ContainsFunc(core.state.Load().members.Counted(), isUnknown) {
		return 0
	}
	return feature.Repairs
}

// allMembersHaveRepairs reports whether a log entry may use the forms of feature.Repairs.
func (c *Core) allMembersHaveRepairs() bool {
	if f := c.promises.fabric; f != nil {
		return lastKnownLevel(f) >= feature.Repairs
	}
	return !c.promises.mixed
}

// storeUpgradedMembers keeps layout.StateUpgraded current. A sole member needs no record, because it knows its own level.
func storeUpgradedMembers(f *Fabric) {
	members := f.Core().state.Load().members.Counted()
	level := f.FeatureLevel()
	if level == 0 || len(members) < 2 || f.cfg.Feature == nil {
		return
	}
	var origins []byte
	for i := range members {
		origins = binary.BigEndian.AppendUint32(origins, uint32(members[i].Origin))
	}
	markers := previousMarkers
	if level >= feature.Repairs {
		markers = repairsMarkers
	}
	for range markers {
		origins = binary.BigEndian.AppendUint32(origins, levelMarker)
	}
	if bytes.Equal(origins, *f.Core().promises.upgraded.Load()) {
		return
	}
	_ = f.pipeline.group(func(core *Core, _ int64) []ack { // the next round of upkeep retries a failure
		puts := []sequencer.Put{{Key: core.keys.State(layout.StateUpgraded), Value: origins}}
		if core.usable() == nil && core.quietly(&sequencer.Prepared{Quiet: true, Snapshot: core.seq.Number(), Puts: puts}) == nil {
			core.promises.upgraded.Store(&origins)
		}
		return nil
	})
}
