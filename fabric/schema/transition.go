package schema

import (
	"encoding/json"
	"strconv"

	"github.com/selvedge-db/selvedge/value"
)

// A deploy replaces the code and the schemas of an application in one commit, the switch. Around it, two versions of the application write:
// migrations write the new form before the switch, and actions of the old version may end after it.

// These options are in CollectionSpec.Extra.
const (
	ExtraTransition = "transition" // a Transition in JSON, or empty
	ExtraSwitchedAt = "switchedAt" // the time of the last switch that concerned the collection, in Unix milliseconds; it only grows
)

// Writer is the version of an application to which a transaction belongs.
type Writer uint8

// The writers.
const (
	ActiveVersion Writer = iota
	NewVersion           // migrations and seed data
	OldVersion           // actions that began before the switch
	LateMigration        // migrations of late rows after the switch
	Replay               // repeats a write that the schema of its version has accepted
)

// The values of Transition.State after a switch beside a member that lacks feature.Repairs. Otherwise Versions takes over at the switch.
const (
	Switched = "switched" // the old version may still write
	Drained  = "drained"  // only its recorded writes remain to be migrated
)

// Transition is the state of a collection between two versions.
type Transition struct {
	State string `json:"state,omitempty"`
	// Inactive is the JSON Schema of the version that is not active, or nil if both have the same.
	Inactive *string `json:"inactive,omitempty"`
	// Migrations lead from the old version to the new one. If there are any, the writes of the old version are recorded.
	Migrations []string `json:"migrations,omitempty"`
	Since      int64    `json:"since,omitempty"` // when the recording began
	// Round labels the records. Once all locations have a later round, nobody writes a record concurrently with its removal.
	Round     int64 `json:"round,omitempty"`
	HoldUntil int64 `json:"holdUntil,omitempty"` // the old version's commits wait for the switch, at most until this time
	// PausedBy has the migrations that refuse the old version's writes, because they change the collection in place.
	PausedBy []string `json:"pausedBy,omitempty"`

	inactive *Validator
}

func (c *Collection) readTransition() {
	c.SwitchedAt, _ = strconv.ParseInt(c.Extra[ExtraSwitchedAt], 10, 64) // 0 before the first switch
	c.readVersions()
	var t Transition
	if text := c.Extra[ExtraTransition]; text == "" || json.Unmarshal([]byte(text), &t) != nil {
		return
	}
	if c.Transition = &t; t.Inactive != nil {
		t.inactive = c.newValidator(*t.Inactive)
	}
}

// Text returns the value of ExtraTransition, which is empty if the transition has no effect.
func (t *Transition) Text() string {
	if t == nil || t.Inactive == nil && len(t.Migrations) == 0 {
		return ""
	}
	text, _ := json.Marshal(t) // it has only strings and numbers
	return string(text)
}

func (t *Transition) isOld(w Writer) bool {
	return t.State == "" && w != NewVersion || t.State == Switched && w == OldVersion
}

// Records reports whether a writer's changes are recorded for migrations. t may be nil.
func (t *Transition) Records(w Writer) bool { return t != nil && len(t.Migrations) > 0 && t.isOld(w) }

// Validate is Validator.Check with the schema of the writer's version.
func (c *Collection) Validate(w Writer, a Author, before value.Value, existed bool, after value.Value) (violation string, err error) {
	switch w {
	case Replay:
		return "", nil
	case LateMigration:
		return c.Validator.check(before, existed, after, true)
	case OldVersion:
		for _, e := range c.Versions.since(a.SwitchedAt) {
			if e.Schema != nil {
				return checkOld(e.validator, c.Validator, before, existed, after)
			}
		}
	}
	t := c.Transition
	if t == nil || t.Inactive == nil {
		return c.Validator.Check(before, existed, after)
	}
	oldSchema, newSchema := c.Validator, t.inactive
	if t.State != "" {
		oldSchema, newSchema = newSchema, oldSchema
	}
	if !t.isOld(w) {
		return newSchema.check(before, existed, after, w == NewVersion) // a document may need several migrations to become valid
	}
	return checkOld(oldSchema, newSchema, before, existed, after)
}

func checkOld(oldSchema, newSchema *Validator, before value.Value, existed bool, after value.Value) (violation string, err error) {
	if violation, err = oldSchema.Check(before, existed, after); violation == "" || !existed {
		return violation, err
	}
	// The old version may change a document that already has the new form, if it keeps that form.
	if !oldSchema.accepts(before) && newSchema.accepts(before) && newSchema.accepts(after) {
		return "", nil
	}
	return violation, nil
}

func (v *Validator) accepts(doc value.Value) bool {
	violation, err := v.Check(value.Null(), false, doc)
	return violation == "" && err == nil
}
