package sim

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// This file stands in for package applylock, with shorter times. The lock is a strong document, so the core moves its home between
// locations, and gives it to an heir after an eviction.

const (
	leaseKey      = "lock"
	leaseMs       = 2000
	leaseMarginMs = 500 // above the largest difference between two clocks
)

// lease is the document of the lock.
type lease struct {
	holder  int64 // the id of a deploy
	expires int64 // Unix milliseconds; 0 if the lock is free
	updates int64 // makes each write a change
	rev     string
}

func (d *deployRun) readLease(s *site) lease {
	doc, rev := d.read(s, reserved.Application, leaseKey)
	number := func(name string) int64 {
		member, _ := doc.Get(name)
		n, _ := member.Int64()
		return n
	}
	return lease{number("holder"), number("expires"), number("updates"), rev}
}

// write returns the write that stores l unless the document has changed since it was read.
func (l lease) write() fabric.Write {
	doc := value.Object().With("holder", value.Int(l.holder)).With("expires", value.Int(l.expires)).With("updates", value.Int(l.updates+1))
	return unlessChanged(fabric.Replace, reserved.Application, leaseKey, l.rev, doc)
}

// updateLease commits a change of the lock, and calls then if change has agreed. A refusal writes the lock too, because a real one
// also takes its home to confirm what it has read.
func (a *deployAttempt) updateLease(change func(*lease) bool, then func()) {
	s, agreed := a.app, false
	s.submit(&commit{
		prepare: func() (*fabric.Prepared, error) {
			l := a.run.readLease(s)
			agreed = change(&l)
			return s.core.Prepare(fabric.Transaction{Writes: []fabric.Write{l.write()}}, s.wall())
		},
		done: func(ok bool, _ clock.Stamp) {
			if ok && agreed {
				then()
			} else if ok {
				a.run.count.RefusedDeploys++
			}
		},
	})
}

func (a *deployAttempt) acquire(then func()) {
	var previous lease
	a.updateLease(func(l *lease) bool {
		if previous = *l; l.expires > a.app.wall() {
			return false
		}
		l.holder, l.expires = a.id, a.app.wall()+leaseMs
		return true
	}, func() {
		a.run.countLease(a, previous)
		then()
	})
}

// renew confirms the lock before a step. An expired lease can be renewed until another deploy takes the lock.
func (a *deployAttempt) renew(then func()) {
	a.updateLease(func(l *lease) bool {
		if l.holder == a.id {
			a.expires = a.app.wall() + leaseMs
			l.expires = a.expires
		}
		return l.holder == a.id
	}, then)
}

func (a *deployAttempt) release() {
	a.updateLease(func(l *lease) bool {
		if l.holder == a.id {
			l.expires = 0
		}
		return l.holder == a.id
	}, func() {})
}

// fenced makes a commit in either fabric get its stamp during the lease, as fabric.WithFence does.
func (a *deployAttempt) fenced(p *fabric.Prepared, err error) (*fabric.Prepared, error) {
	if err == nil {
		p.AliveUntil = a.expires - leaseMarginMs
	}
	return p, err
}
