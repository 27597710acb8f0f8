package fabric

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// A switch reaches a member of a region in three parts: the parent has it first, the region copies its definitions from the parent, and the
// batches of the migrations come from the member that ran them. Until it has all three, any row of the region may have its old form.

// appliedDataCollection is reserved.AppliedData. Its Versions are those of the whole application.
const appliedDataCollection = "_system.applieddata"

// MigratedAt returns the time of the last switch that has brought a migration, or 0. A region has that of its parent.
func (f *Fabric) MigratedAt() int64 {
	if f != nil && f.Scope.Parent != nil {
		f = f.Scope.Parent()
	}
	if f != nil {
		if c, ok := f.Collection(appliedDataCollection); ok {
			return c.Versions.MigratedAt
		}
	}
	return 0
}

// completeSwitch says that a region has all parts of a switch, at the latest from the group with a number on.
type completeSwitch struct {
	migratedAt int64
	number     uint64
}

// migrationProgress has the fields of a migration's checkpoint that say where it has run.
type migrationProgress struct {
	Done    bool   `json:"done"`
	Name    string `json:"name"`
	Batches int64  `json:"batches"`

	Regions []migrationProgress `json:"regions"`
}

func progressIn(d Document) (p migrationProgress) {
	text, _ := value.Lazy(d.Text).Get("json")
	_ = json.Unmarshal([]byte(text.Str()), &p) // the next apply reports a damaged checkpoint
	return p
}

// overdueInRegion returns the migrated collections of a region's view that lacks a part of its parent's last switch.
func overdueInRegion(of *View) (o Overdue, err error) {
	f, cache := of.core.promises.fabric, &of.core.overdue
	if f == nil || f.Scope.Parent == nil {
		return o, nil
	}
	parent := f.Scope.Parent()
	at := parent.MigratedAt()
	if known := cache.complete.Load(); at == 0 || known != nil && known.migratedAt >= at && known.number <= of.state.number {
		return o, nil
	}
	v, global := withoutTx(of), parent.View()
	defer func() { _ = global.Close() }()
	lacksBatches, err := lacksBatches(v, global, at)
	for _, own := range v.state.schema.All() {
		switch original, ok := global.Collection(own.Name); {
		case !ok || original.Placement == nil || own.DefinitionOnly() || original.Versions.MigratedAt == 0:
		case own.Versions.MigratedAt < original.Versions.MigratedAt:
			o = o.With(Overdue{Collections: []string{own.Name}, Since: original.Versions.MigratedAt})
		case lacksBatches:
			o = o.With(Overdue{Collections: []string{own.Name}})
		}
	}
	if err == nil && len(o.Collections) == 0 {
		cache.complete.Store(&completeSwitch{at, min(v.number, v.core.applying.Load())})
	}
	return o, err
}

// lacksBatches reports whether a migration has finished in a region before a time, and a view of the region does not show that.
func lacksBatches(v, global *View, beforeMs int64) (lacks bool, err error) {
	scanErr := global.EachBetween(appliedDataCollection, MigrationCheckpointPrefix, MigrationCheckpointPrefix+"\U0010FFFF", func(d Document) bool {
		whole := progressIn(d)
		hasRunHere := slices.ContainsFunc(whole.Regions, func(p migrationProgress) bool { return p.Name == v.core.region && p.Batches > 0 })
		if !whole.Done || !hasRunHere || d.Stamp.Time.Millis() > beforeMs || v.state.members.Created().Time > d.Stamp.Time {
			return true
		}
		lacks = true
		for _, name := range []string{appliedDataCollection, applicationCollection} { // the first if a member was away
			if _, exists := v.Collection(name); exists {
				own, found, getErr := v.Get(name, d.Key)
				lacks, err = lacks && !(found && progressIn(own).Done), cmp.Or(err, getErr)
			}
		}
		return !lacks && err == nil
	})
	return lacks, cmp.Or(scanErr, err)
}
