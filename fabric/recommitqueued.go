package fabric

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

// A device that got no reply from an evicted location sends its queue to another one, at any later time. So a salvage and that
// takeover must agree which of them runs an entry. Both write the device's single-writer document in takeoversCollection.
// Package api/queue describes the documents.
const (
	devicesCollection   = "_system.devices"
	takeoversCollection = "_system.takeovers"
)

// unsentEntries is what a device's queue has added to an unsent transaction.
type unsentEntries struct {
	device     string // empty for any other transaction
	key        string
	outcomes   value.Value
	overwrites []ConflictRecord
}

func (u *unsentEntries) add(ch *codec.Change) error {
	if ch.Kind == codec.Conflict {
		r, err := decodeConflict(ch.Data)
		u.overwrites = append(u.overwrites, r)
		return err
	}
	if device, _, ok := strings.Cut(ch.Key, ".outcomes."); ok && len(ch.Ops) > 0 && ch.Ops[0].Kind == crdt.OpInsert {
		u.device, u.key, u.outcomes = device, ch.Key, ch.Ops[0].Value
	}
	return nil
}

func (r *Recommit) ensureQueueCollections(ctx context.Context, old *unsentTransaction) error {
	if old.queued.device == "" {
		return nil
	}
	return cmp.Or(r.EnsureCollection(ctx, r.Fabric, devicesCollection), r.EnsureCollection(ctx, r.Fabric, takeoversCollection))
}

// planOnce is plan, but skips queued entries that another location has taken over, and otherwise commits their outcomes with them.
func (r *Recommit) planOnce(old *unsentTransaction) (p recommitPlan, err error) {
	u := &old.queued
	if p, err = r.plan(old); u.device == "" || p.done || err != nil {
		return p, err
	}
	v := r.Fabric.View()
	defer func() { err = errors.Join(err, v.Close()) }()
	if _, p.done, err = v.Get(devicesCollection, u.key); p.done || err != nil {
		return p, err
	}
	takeover, found, err := v.Get(takeoversCollection, u.device)
	lock := NewWrite(Insert, takeoversCollection, u.device, value.Object(value.Member{Name: "salvaged", Value: value.String(old.stamp.String())}))
	if found {
		lock.Op, lock.IfRev = Update, takeover.Rev()
		p.done = u.isClaimed(value.Lazy(takeover.Text), old.stamp.Origin)
	}
	outcomes := u.outcomes
	if r.Fabric.Scope.Region != "" { // a subject may have been erased since
		outcomes = outcomes.Without("result")
	}
	p.writes = append(p.writes, lock, NewWrite(Insert, devicesCollection, u.key, outcomes))
	return p, err
}

// isClaimed reports whether an incarnation other than their writer has taken over some of the entries. The device then lacks the
// outcomes of all, and sends the rest too.
func (u *unsentEntries) isClaimed(takeover value.Value, writer clock.Origin) bool {
	number := func(object value.Value, name string) int64 {
		member, _ := object.Get(name)
		n, _ := member.Int64()
		return n
	}
	claims, _ := takeover.Get("claims")
	for _, c := range claims.Items() {
		if number(c, "origin") != int64(writer) && number(c, "first") <= number(u.outcomes, "last") && number(u.outcomes, "first") <= number(c, "last") {
			return true
		}
	}
	return false
}
