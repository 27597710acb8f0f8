package schema

import (
	"encoding/json"
	"slices"
)

// An earlier version of an application can write long after its switch: in a slow action, or at a location that was away. The level of a
// version is the number of the fabric's migrations that it expects of a row, so a write of a lower level needs the migrations in between.

// ExtraVersions is the option in CollectionSpec.Extra that has Versions in JSON.
const ExtraVersions = "versions"

// maxEarlier bounds Versions.Earlier. An action outlives few switches, and one that is older counts as the oldest version.
const maxEarlier = 4

// Versions is what a collection knows of the versions of its application.
type Versions struct {
	Level int `json:"level,omitempty"` // of the active version
	// Migrated says that a migration has concerned the collection. None below the level Base has.
	Migrated bool `json:"migrated,omitempty"`
	Base     int  `json:"base,omitempty"`
	// MigratedAt is the time of the last switch that has brought a migration of the collection, in Unix milliseconds. It only grows.
	MigratedAt int64 `json:"migratedAt,omitempty"`
	// MinLevel is the lowest level that may write. It continues Transition.PausedBy after the switch.
	MinLevel int `json:"minLevel,omitempty"`
	// Earlier has the versions whose actions may still run, the oldest first.
	Earlier  []EarlierVersion `json:"earlier,omitempty"`
	Deferred []Deferral       `json:"deferred,omitempty"`
	// KeepRowsUntil is the time in Unix milliseconds until which a running deploy, whose migration copies the rows, refuses their removal.
	KeepRowsUntil int64 `json:"keepRowsUntil,omitempty"`
}

// EarlierVersion is a version that a switch has replaced.
type EarlierVersion struct {
	Until  int64   `json:"until"` // the time of that switch
	Level  int     `json:"level,omitempty"`
	Schema *string `json:"schema,omitempty"` // nil if the next version has the same

	validator *Validator
}

// Deferral says that a migration has not run in a region, because its only member was away. All rows there have at most the level Level.
type Deferral struct {
	Region string `json:"region"`
	Level  int    `json:"level"`
}

func (c *Collection) readVersions() {
	var v Versions
	if text := c.Extra[ExtraVersions]; text != "" && json.Unmarshal([]byte(text), &v) != nil {
		v = Versions{}
	}
	for i, e := range v.Earlier {
		if e.Schema != nil {
			v.Earlier[i].validator = c.newValidator(*e.Schema)
		}
	}
	c.Versions = v
}

// Text returns the value of ExtraVersions.
func (v Versions) Text() string {
	if text, _ := json.Marshal(v); string(text) != "{}" { // it has only strings and numbers
		return string(text)
	}
	return ""
}

// WithEarlier returns v with one more replaced version.
func (v Versions) WithEarlier(e EarlierVersion) Versions {
	v.Earlier = append(slices.Clone(v.Earlier[max(len(v.Earlier)+1-maxEarlier, 0):]), e)
	return v
}

// since returns the replaced versions from the one that a switch has activated.
func (v Versions) since(switchedAt int64) []EarlierVersion {
	if i := slices.IndexFunc(v.Earlier, func(e EarlierVersion) bool { return e.Until > switchedAt }); i >= 0 {
		return v.Earlier[i:]
	}
	return nil
}

// IsLateAction reports whether a writer is an action that began before the last migration of the collection.
func (v Versions) IsLateAction(w Writer, a Author) bool {
	return w == OldVersion && a.SwitchedAt < v.MigratedAt
}

// Author says which version a Writer is.
type Author struct {
	SwitchedAt int64 // of an OldVersion: the last switch before it began
	Level      int   // of a LateMigration or Replay
	Repeats    bool  // it only repeats writes that have lost to a migration, whose events are published already
}

// LevelOf returns the level of a transaction's writes.
func (v Versions) LevelOf(w Writer, a Author) int {
	if w == LateMigration || w == Replay {
		return max(a.Level, v.Base)
	}
	if earlier := v.since(a.SwitchedAt); w == OldVersion && len(earlier) > 0 {
		return max(earlier[0].Level, v.Base)
	}
	return max(v.Level, v.Base)
}

// Records reports whether the changes of a transaction get markers for migrations.
func (c *Collection) Records(w Writer, a Author) bool {
	return c.Transition.Records(w) || c.Versions.Migrated && w != NewVersion && c.Versions.LevelOf(w, a) < c.Versions.Level
}
