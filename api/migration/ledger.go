package migration

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/feature"
)

// A late row may arrive after its migrations have left the project, so the fabric keeps their order and their code.

const ledgerName = "migrations"

func codeName(level int) string { return fmt.Sprint("migration-", level) }

// Ledger lists the migrations that have begun. The one with the index n leads from the level n to the next; see schema.Versions.
type Ledger struct {
	Names  []string      `json:"names"`
	Levels []DeployLevel `json:"levels,omitempty"` // of the deploys that have changed it
	// Withdrawn names the migrations that late rows do not get.
	Withdrawn []string `json:"withdrawn,omitempty"`
}

// DeployLevel is the level of a deploy's version.
type DeployLevel struct {
	Deploy int64 `json:"deploy"`
	Level  int   `json:"level"`
}

// HasLevels reports whether all members migrate their own late rows. A level is unknown only after the floor has risen.
func HasLevels(f *fabric.Fabric) bool { return !feature.Lacks(f.FeatureLevel(), feature.Repairs) }

// ActiveLevel returns the level of the version that serves.
func ActiveLevel(f *fabric.Fabric) int {
	if c, exists := f.Collection(reserved.AppliedData); exists {
		return c.Versions.Level
	}
	return 0
}

// ReadLedger returns the ledger, without a last migration that has failed before its first commit.
func ReadLedger(f *fabric.Fabric) (l Ledger, err error) {
	text, err := applylock.Load(f, ledgerName)
	if err != nil || text == nil {
		return l, err
	}
	if err := json.Unmarshal(text, &l); err != nil || len(l.Names) == 0 {
		return l, err
	}
	last, err := checkpointOf(f, l.Names[len(l.Names)-1])
	if last.Digest == "" {
		l.Names = l.Names[:len(l.Names)-1]
	}
	return l, err
}

// LevelOf returns the level of a deploy that has succeeded.
func (l Ledger) LevelOf(deploy int64) (level int) {
	for _, d := range l.Levels {
		if d.Deploy <= deploy {
			level = d.Level
		}
	}
	return level
}

// NoteLevel stores the active level as that of a deploy.
func NoteLevel(ctx context.Context, f *fabric.Fabric, lock *applylock.Lock, deploy int64) error {
	l, err := ReadLedger(f)
	if err != nil || l.LevelOf(deploy) == ActiveLevel(f) {
		return err
	}
	l.Levels = append(l.Levels, DeployLevel{deploy, ActiveLevel(f)})
	text, _ := json.Marshal(l) // it has only strings and numbers
	return lock.Store(ctx, ledgerName, text)
}

// StoredMigration returns the migration that leads up from a level.
func StoredMigration(f *fabric.Fabric, level int) (m Migration, err error) {
	text, err := applylock.Load(f, codeName(level))
	if err == nil && text == nil {
		err = errcode.Fail(errcode.RegionUnreachable, "this location does not have migration number %d yet", level+1)
	}
	if err == nil {
		err = json.Unmarshal(text, &m)
	}
	return m, err
}

// enter adds a migration to the ledger, or stores its edited code. It returns the level from which the migration leads up.
func (r *Runner) enter(ctx context.Context, m *Migration) (level int, err error) {
	l, err := ReadLedger(r.Fabric)
	if err != nil {
		return 0, err
	}
	if level = slices.Index(l.Names, m.Name); level < 0 {
		level, l.Names = len(l.Names), append(l.Names, m.Name)
	}
	data := map[string][]byte{}
	for name, content := range map[string]any{ledgerName: l, codeName(level): m} {
		text, _ := json.Marshal(content) // it has only strings and numbers
		if stored, err := applylock.Load(r.Fabric, name); err != nil {
			return 0, err
		} else if !bytes.Equal(stored, text) {
			data[name] = text
		}
	}
	if len(data) == 0 {
		return level, nil
	}
	return level, r.Lock.StoreAll(ctx, data)
}

// checkpointOf returns a scope's copy of the checkpoint of a migration.
func checkpointOf(f *fabric.Fabric, name string) (applylock.Checkpoint, error) {
	v := f.View()
	defer func() { _ = v.Close() }()
	return applylock.AnyCheckpointIn(v, name)
}

// linkOf returns a migration of a chain, with its checkpoint in the fabric f.
func (l Ledger) linkOf(f *fabric.Fabric, m Migration) (link, applylock.Checkpoint, error) {
	v := f.View()
	defer func() { _ = v.Close() }()
	c, err := applylock.AnyCheckpointIn(v, m.Name)
	out := link{Migration: m, Over: c.Over, Below: slices.Index(l.Names, m.Name) + 1, Withdrawn: slices.Contains(l.Withdrawn, m.Name)}
	if err == nil && c.Done {
		var d fabric.Document
		d, _, err = v.Get(reserved.AppliedData, fabric.MigrationCheckpointPrefix+m.Name)
		out.FinishedAt = d.Stamp.Time
	}
	return out, c, err
}

// deferRegions leaves a migration to the members of regions that are away.
func (r *Runner) deferRegions(ctx context.Context, over string, regions []string) error {
	if len(regions) == 0 {
		return nil
	}
	return r.Lock.Fenced(ctx, func(ctx context.Context) error {
		return r.Fabric.SchemaUpdate(ctx, func(s *schema.Schema) ([]fabric.Write, error) {
			c, exists := s.Collection(over)
			if !exists || !c.Versions.Migrated { // no earlier version has had it
				return nil, nil
			}
			v := c.Versions
			for _, name := range regions {
				if d := (schema.Deferral{Region: name, Level: r.level}); !slices.Contains(v.Deferred, d) {
					v.Deferred = append(slices.Clip(v.Deferred), d)
				}
			}
			return fabric.SetProperties(over, fabric.Properties{Extra: map[string]string{schema.ExtraVersions: v.Text()}})(s)
		})
	})
}
