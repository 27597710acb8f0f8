package migration

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// No apply waits for the rows that a location migrates by itself. So those that it skips are stored beside the markers, for the status.

const (
	reportPrefix  = "left:"
	maxReportKeys = 10
)

// Report counts the late rows that were skipped for one reason.
type Report struct {
	Skip
	Level int      // that to which the rows were to be migrated
	Rows  int64    `json:",omitempty"`
	Keys  []string `json:",omitempty"` // of the first few
	// Away names a location of which no late rows have arrived yet.
	Away string `json:",omitempty"`
}

// IsWaiting reports whether the rows are yet to be migrated. Such a report names no migration, and its Level is that of the rows.
func (r *Report) IsWaiting() bool { return r.Reason == waiting }

// putReport stores the key in a field of its own, where an erasure finds it.
func putReport(tx *fabric.Tx, coll *fabric.Collection, key string, level int, s Skip) error {
	markers, why := fabric.LateWrites{Of: coll}, sha256.Sum256([]byte(s.Migration+s.Reason))
	content := value.Object(value.Member{Name: "key", Value: value.String(key)}, value.Member{Name: "level", Value: value.Int(int64(level))},
		value.Member{Name: "migration", Value: value.String(s.Migration)}, value.Member{Name: "reason", Value: value.String(s.Reason)})
	_, err := tx.Write(fabric.NewWrite(fabric.Upsert, markers.Collection(), fmt.Sprintf("%s%s%x", reportPrefix, markers.RowPrefix(key), why[:4]), content))
	return err
}

// reportRow names the last migration that has the name of the collection.
func (r *Runner) reportRow(tx *fabric.Tx, coll *fabric.Collection, key, reason string) error {
	parent, err := scope.DefiningFabric(r.Fabric)
	if err != nil {
		return err
	}
	ledger, err := ReadLedger(parent)
	var m Migration
	for level := len(ledger.Names) - 1; err == nil && level >= 0 && !m.Names(coll.Name); level-- {
		m, err = StoredMigration(parent, level)
	}
	if err != nil {
		return err
	}
	return putReport(tx, coll, key, len(ledger.Names), Skip{m.Name, coll.Name, reason})
}

// Reports sums up the skipped and the overdue rows of a scope.
func Reports(f *fabric.Fabric) (all []Report, err error) {
	v := f.View()
	defer func() { _ = v.Close() }()
	for _, coll := range migrated(f) {
		overdue, overdueErr := overdueReports(f, v, coll)
		all, err = append(all, overdue...), cmp.Or(err, overdueErr)
		markers := fabric.LateWrites{Of: coll}
		if _, exists := v.Collection(markers.Collection()); !exists {
			continue
		}
		prefix := reportPrefix + markers.Prefix()
		err = cmp.Or(err, v.EachBetween(markers.Collection(), prefix, prefix+"~", func(d fabric.Document) bool {
			content, _ := d.Value() // a damaged report counts without its details
			field := func(name string) value.Value { v, _ := content.Get(name); return v.Clone() }
			level, _ := field("level").Int64()
			s := Skip{field("migration").Str(), coll.Name, field("reason").Str()}
			i := slices.IndexFunc(all, func(r Report) bool { return r.Skip == s && r.Level == int(level) })
			if i < 0 {
				i, all = len(all), append(all, Report{Skip: s, Level: int(level)})
			}
			if key := field("key").Str(); key != "" {
				if all[i].Rows++; len(all[i].Keys) < maxReportKeys {
					all[i].Keys = append(all[i].Keys, key)
				}
			}
			return true
		}))
	}
	return all, err
}

// overdueReports counts the overdue rows of a collection. Those of a gap have no markers yet, and are not counted.
func overdueReports(f *fabric.Fabric, v *fabric.View, coll *fabric.Collection) (all []Report, _ error) {
	here := Report{Skip: Skip{Collection: coll.Name, Reason: waiting}, Level: coll.Versions.Level}
	keys, err := fabric.LateWrites{Of: coll}.Scan(v, "", math.MaxInt, func(m *fabric.Marker) bool {
		here.Level = min(here.Level, m.Level)
		return m.Level < coll.Versions.Level
	})
	gaps, gapsErr := openGaps(v, coll, f.Scope.Region)
	_, members := f.Membership()
	for _, g := range gaps {
		m, _ := members.ByOrigin(g.Origin)
		if g.sweep || logEnd(v, members, g.Origin) > g.From {
			here.Level = min(here.Level, max(g.Lowest, coll.Versions.Base))
		} else if g.Lowest < coll.Versions.Level && !slices.ContainsFunc(all, func(r Report) bool { return r.Away == m.Name }) {
			all = append(all, Report{Skip: here.Skip, Level: max(g.Lowest, coll.Versions.Base), Away: m.Name})
		}
	}
	if here.Rows = int64(len(keys)); here.Level < coll.Versions.Level {
		all = []Report{here}
	}
	return all, cmp.Or(err, gapsErr)
}
