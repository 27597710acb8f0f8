package schema

import (
	"slices"

	"github.com/selvedge-db/selvedge/region"
)

// How a fabric is sharded decides where an erasure looks for messages and points, and whom their bare keys name. Dropped collections
// count too, because logs and dead letters outlive them.

// shardings has one placement for each number of shards. The slice is replaced, never modified.
type shardings []region.Placement

func (list shardings) include(shard string) bool {
	return slices.ContainsFunc(list, func(p region.Placement) bool { return p.Includes(shard) })
}

func (list shardings) with(p *region.Placement) shardings {
	if p.ShardBy == "" || slices.ContainsFunc(list, func(other region.Placement) bool { return other.Shards == p.Shards }) {
		return list
	}
	return append(slices.Clip(list), region.Placement{ShardBy: p.ShardBy, Shards: p.Shards})
}

func (s *Schema) noteSharding(d *Definition) {
	if d.Placement == nil {
		return
	}
	isAppended := d.settings["series"].value().Str() != "" || d.settings[extraPrefix+ExtraStream].value().Str() != ""
	for _, p := range append([]*region.Placement{d.Placement}, d.Placement.Concurrent...) {
		if isAppended {
			s.appended = s.appended.with(p)
		} else if p.ShardBy != region.KeyField {
			s.byField = s.byField.with(p)
		}
	}
}

// SpreadsSubjects reports whether a shard is or was one of a stream or series. Other shards can then have messages or points of its data subjects.
func (s *Schema) SpreadsSubjects(shard string) bool { return s.appended.include(shard) }

// HasUnclearKeys reports whether a shard is or was one of documents that are sharded by a field. A bare key can then belong to a data
// subject of any shard.
func (s *Schema) HasUnclearKeys(shard string) bool { return s.byField.include(shard) }

// SubjectOfMessage is region.SubjectOfMessage, but returns "" where that could be the wrong subject.
func (s *Schema) SubjectOfMessage(shard, key string, payload []byte) string {
	if s.HasUnclearKeys(shard) {
		subject, _ := region.StatedSubject(shard, key, payload)
		return subject
	}
	return region.SubjectOfMessage(shard, key, payload)
}
