package migration

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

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
}

// putReport stores the key in a field of its own, where an erasure finds it.
func putReport(tx *fabric.Tx, coll *fabric.Collection, key string, level int, s Skip) error {
	markers, why := fabric.LateWrites{Of: coll}, sha256.Sum256([]byte(s.Migration+s.Reason))
	content := value.Object(value.Member{Name: "key", Value: value.String(key)}, value.Member{Name: "level", Value: value.Int(int64(level))},
		value.Member{Name: "migration", Value: value.String(s.Migration)}, value.Member{Name: "reason", Value: value.String(s.Reason)})
	_, err := tx.Write(fabric.NewWrite(fabric.Upsert, markers.Collection(), fmt.Sprintf("%s%s%x", reportPrefix, markers.RowPrefix(key), why[:4]), content))
	return err
}

// Reports sums up the skipped rows of a scope.
func Reports(f *fabric.Fabric) (all []Report, err error) {
	v := f.View()
	defer func() { _ = v.Close() }()
	for _, coll := range migrated(f) {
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
