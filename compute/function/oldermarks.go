package function

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/value"
)

// Version 0.4.0 has no catalogue, and resolves concurrent changes with marks in the head. This version reads them, and writes them
// while a location may run 0.4.0.

// droppedField is set in the head, to Function.Created, before a drop removes it. A later concurrent write brings the head back with
// all its fields, and this one keeps the function dropped.
const droppedField = "dropped"

// marksField is set in every head. Version 0.4.0 needs it to write the marks of this file before it has heard from all locations.
const marksField = "marks"

func isMarkedDropped(head value.Value, created int64) bool {
	mark, found := head.Get(droppedField)
	marked, _ := mark.Int64()
	return found && created <= marked // an earlier function of that name was dropped too
}

// dropWithoutEntry is Drop in the form of 0.4.0, for a function with these versions.
func dropWithoutEntry(ctx context.Context, fab *fabric.Fabric, versions []Function) (seen clock.Vector, err error) {
	name := versions[0].Name
	head, found, err := read(ctx, fab, Collection, name)
	if found { // the mark needs its own commit, because a transaction replicates only its net effect
		err = markHead(ctx, fab, name, droppedField, value.Int(decodeActive(head, 0).created))
	}
	if err != nil {
		return nil, err
	}
	t := fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Remove, Collection, name, value.Null())}}
	for i := range versions {
		t.Writes = append(t.Writes, versionRemovals(&versions[i])...)
	}
	if err := noteActions(ctx, fab, &t, versions); err != nil {
		return nil, err
	}
	err = changeset.Then(ctx, func(ctx context.Context) error {
		receipt, err := fab.Commit(ctx, t)
		if seen = receipt.Vector; fabric.CodeOf(err) == fabric.NotFound {
			return ErrNotFound // another caller dropped it first
		}
		return err
	})
	return seen, err
}

// markHead sets a field of the head, if that exists.
func markHead(ctx context.Context, fab *fabric.Fabric, name, field string, v value.Value) error {
	mark := fabric.NewWrite(fabric.Update, Collection, name, singleField(field, v))
	if _, err := changeset.Write(ctx, fab, fabric.Transaction{Writes: []fabric.Write{mark}}); fabric.CodeOf(err) != fabric.NotFound {
		return err
	}
	return nil
}

// Two locations can give a function the same stream concurrently, each with its own Since and so its own subscription. In a cut only one
// can create that. If the other's deployment wins, it must continue there, or messages would be handled twice. So the head records
// the subscriptions that exist, until the next deployment that has seen them:
//
//	"subscribed:SINCE": [STREAM, SINCE, CREATED]
const subscribedPrefix = "subscribed:"

// MarkSubscribed records that the active version of a function has its subscription, if Since names that.
func MarkSubscribed(ctx context.Context, fab *fabric.Fabric, f *Function) error {
	if f.Stream == "" || f.Attachment > 0 {
		return nil
	}
	return markHead(ctx, fab, f.Name, fmt.Sprint(subscribedPrefix, f.Since), value.Array(value.String(f.Stream), value.Int(f.Since), value.Int(f.Created)))
}

// adoptSubscribed sets Since and Created of the active version to those of a recorded subscription.
func adoptSubscribed(head value.Value, f *Function) {
	for _, m := range head.Members() { // sorted, so the latest wins
		if record := m.Value.Items(); strings.HasPrefix(m.Name, subscribedPrefix) && len(record) == 3 && record[0].Str() == f.Stream {
			f.Since, _ = record[1].Int64()
			f.Created, _ = record[2].Int64()
		}
	}
}

// Concurrent first deployments have different times of creation, and so different keys for their timers. Each therefore adds its time to
// the head, where it stays until a creation or a deployment by 0.4.0 replaces it:
//
//	"created:CREATED": true
const createdPrefix = "created:"

// creations returns the marked times, without those of dropped functions.
func (active activeVersion) creations() (times []int64) {
	for _, m := range active.head.Members() {
		if digits, isMark := strings.CutPrefix(m.Name, createdPrefix); isMark {
			if ms, _ := strconv.ParseInt(digits, 10, 64); !isMarkedDropped(active.head, ms) {
				times = append(times, ms)
			}
		}
	}
	return times
}

// markCreations adds the marks of creation to the head that replaces active.
func (active activeVersion) markCreations(head value.Value, next *Function) value.Value {
	times := active.creations()
	if active.head.IsNull() && next.Incarnation == 0 {
		times = append(times, next.Created)
	}
	for _, ms := range times {
		head = head.With(fmt.Sprint(createdPrefix, ms), value.Bool(true))
	}
	return head
}

// AdoptTimers lets the timers of other functions of the name, with these times of creation, call the active version.
func AdoptTimers(ctx context.Context, fab *fabric.Fabric, name string, created []int64) error {
	f, err := Find(ctx, fab, name)
	if err != nil {
		return err
	}
	patch := singleField(tracedField, value.String("")) // those timers may lack their data subjects
	for _, ms := range created {
		patch = patch.With(fmt.Sprint(createdPrefix, ms), value.Bool(true))
	}
	_, err = fab.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Update, Collection, f.Incarnation.Key(name), patch)}})
	return err
}

// ConflictingHeads returns the versions and the times of creation that the conflicts of a head in the form of 0.4.0 name.
func ConflictingHeads(records []fabric.ConflictRecord) (versions []string, created []int64) {
	for i := range records {
		for _, head := range []value.Value{records[i].Kept.Value, records[i].Lost.Value} {
			if records[i].Path != "" {
				head = singleField(records[i].Path, head)
			}
			if active := decodeActive(head, 0); active.version != "" && active.activated == 0 {
				versions, created = append(versions, active.version), append(append(created, active.created), active.creations()...)
			}
		}
	}
	slices.Sort(versions)
	slices.Sort(created)
	return slices.Compact(versions), slices.Compact(created)
}

// IsCollision reports whether a conflict shows concurrent deployments in the form of 0.4.0 that do not share their subscriptions.
func IsCollision(r *fabric.ConflictRecord) bool {
	if r.Collection != Collection || r.Path != "use" || !r.Kept.Present || !r.Lost.Present {
		return false
	}
	kept, lost := decodeActive(singleField("use", r.Kept.Value), 0), decodeActive(singleField("use", r.Lost.Value), 0)
	return kept.activated == 0 && lost.activated == 0 && (kept.created != lost.created || kept.since != lost.since)
}
