package fabric

import (
	"errors"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
)

// Report lets read replicas give the same status as their primary. In a location with several machines, one runs the fabric and others
// follow it read-only. They receive its writes through the store, but not what it keeps only in memory, such as metrics and how far it
// has applied the logs of other locations. The report is sent to them as JSON, and Mirror applies it.
type Report struct {
	// Self, this location's id, and Line identify its copy of the fabric. Vector lists the log entries that a read replica must have
	// before Stable and Watermark hold for it.
	Self      clock.Origin
	Line      uint32 // a generation number; changes when a snapshot from another location replaces the copy
	Vector    clock.Vector
	Stable    clock.Vector // the entries that every location of the fabric has
	Watermark clock.Time   // the entries of all those locations are applied up to this time

	Counters        Counters
	Arrivals        []Arrival        // counts of the log entries from each location
	Filled          map[uint32]int64 // documents that each index build has processed, by index number
	Checked         map[uint32]int64 `json:",omitempty"` // documents that were checked for new promises, by collection number
	AwaitsWatermark bool             // expired messages cannot be deleted until Watermark advances, so the fabric is not idle
	NextExpiry      int64            `json:",omitempty"` // see expiryDeadline
	DuplicateMs     int64            `json:",omitempty"` // see Keys.HasRecentDuplicate
	Confirmed       bool             // it may act as the home of strong documents; see restart.go
	Refusal         string           // why writes are refused; empty if they are not
	// Other locations should apply a commit only after the changes that it saw in the system fabric, which holds users and roles. A log
	// entry there, a mark, records this dependency. Unmarked says why marks cannot be written; it is empty if they can.
	Unmarked string
}

// mirroredGate is the name under which a replica records why the running fabric refuses writes.
const mirroredGate = "mirrored"

// ReportOf returns the report of a fabric.
func ReportOf(f *Fabric) (r Report) {
	// Read between two group commits, so that the values are consistent.
	f.pipeline.betweenGroups(func(c *Core) {
		r = Report{Self: c.pub.self, Line: c.line, Vector: c.pub.vector, Stable: c.pub.stable, Watermark: c.watermark,
			Counters: c.counters, Filled: map[uint32]int64{}, AwaitsWatermark: c.streams.awaitsWatermark.Load(), NextExpiry: c.expiry.wallMs.Load()}
		r.DuplicateMs = c.redis.duplicateMs.Load()
		if len(c.promises.checked) > 0 {
			r.Checked = maps.Clone(c.promises.checked)
		}
		for number, at := range c.filling {
			r.Filled[number] = at.documents
		}
	})
	r.Confirmed = !f.Core().promises.owners.unconfirmed.Load() && f.pipeline.checkNotRejected() == nil
	r.Counters.Unmarked, r.Arrivals = f.marks.missed.Load(), f.Arrivals()
	if err := f.pipeline.gate.admits(); err != nil { // the gate holds the reasons for which writes are refused
		r.Refusal = err.Error()
	}
	if err := f.Unmarked(); err != nil {
		r.Unmarked = err.Error()
	}
	return r
}

// Mirror copies a report into a followed fabric (a read-only replica). It does nothing to a running fabric.
func Mirror(followed *Fabric, r Report) {
	p := followed.pipeline
	if p.follower == nil {
		return
	}
	p.betweenGroups(func(c *Core) {
		c.counters = r.Counters
		c.streams.awaitsWatermark.Store(r.AwaitsWatermark)
		clear(c.promises.checked)
		maps.Copy(c.promises.checked, r.Checked)
		c.expiry.wallMs.Store(r.NextExpiry)
		c.redis.duplicateMs.Store(r.DuplicateMs)
		clear(c.filling)
		for number, documents := range r.Filled {
			c.filling[number] = filling{documents: documents}
		}
		p.follower.pendingReport = &r
		p.follower.adoptReport(c)
	})
	p.arrivals.replace(r.Arrivals, r.Self)
	// Copy how many commits went without a mark, and why.
	followed.marks.missed.Store(r.Counters.Unmarked)
	if r.Unmarked != "" && followed.cfg.System != nil {
		reason := errors.New(r.Unmarked)
		followed.marks.reason.Store(&reason)
	} else {
		followed.marks.reason.Store(nil)
	}
	// Give the same reason for refusing writes as the running fabric does.
	if r.Refusal != "" {
		p.gate.close(mirroredGate, r.Refusal)
	} else {
		p.gate.open(mirroredGate)
	}
	p.changed.fire() // a client's read may be waiting for Watermark
}

// adoptReport copies Stable and Watermark from the pending report once the entries of its Vector are here. If it did so earlier,
// a client that waits to read its own write would be told that the write cannot arrive, while it is still on its way.
func (fl *follower) adoptReport(c *Core) {
	r := fl.pendingReport
	if r == nil || fl.ended != nil || r.Self != c.pub.self || r.Line != c.line || !c.pub.seen.Dominates(r.Vector) {
		return
	}
	fl.pendingReport = nil
	c.watermark = max(c.watermark, r.Watermark)
	c.pub.stable, c.pub.watermark = c.pub.stable.Max(r.Stable), c.watermark
	c.show() // publishes c.pub to readers
}

// replace overwrites the counts of log entries per location with those of the running fabric. If the local log has grown, it also
// adds a sample to a.own, the recent history of that log's count.
func (a *arrivals) replace(list []Arrival, self clock.Origin) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.list = slices.Clone(list)
	for i := range a.list {
		if own := &a.list[i]; own.Origin == self && (len(a.own) == 0 || a.own[len(a.own)-1].until < own.Last) {
			a.note(own)
		}
	}
}
