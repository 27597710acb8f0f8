package api

import (
	"github.com/selvedge-db/selvedge/api/lease"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/replicaquery"
	"github.com/selvedge-db/selvedge/compute/trigger"
)

// Carryover is the in-memory state of a fabric that must follow it when it moves to another machine of the location. It can
// be sent as JSON.
type Carryover struct {
	Fabric       machineroute.Fabric
	Tracking     Tracking           // the settings of the lists of running and slow queries
	Log          trigger.LogState   // the recent output lines and call counts of the fabric's functions
	Transactions []endedTransaction // recent outcomes, so that a client can retry a commit
	Found        []foundGeneration  `json:",omitempty"`
}

type endedTransaction struct {
	ID, Status   string
	User, Rights []byte // need not be UTF-8
	Copies       int    // how many locations must have the commit on disk
}

// TakeCarryover collects the state of a departing fabric. Call it after the fabric's requests are drained and its background tasks have stopped.
func (s *Service) TakeCarryover(f machineroute.Fabric) *Carryover {
	area := (&Call{Tenant: f.Tenant, FabricName: f.Name}).area() // the fabric's name in the query engine
	c := &Carryover{Fabric: f, Tracking: s.queries.Tracking(area), Log: s.Compute.Log(f.Tenant, f.Name).State()}
	s.Compute.forget(f.Tenant, f.Name) // if the fabric returned without a carryover, the log's lines would be published again
	if s.Sets.Several() {
		c.Found = s.found.export(f)
	}
	s.finished.mu.Lock()
	defer s.finished.mu.Unlock()
	for i := range finishedKept { // the ring buffer of ended transactions, oldest first
		if e := &s.finished.ring[(s.finished.next+i)%finishedKept]; leasesIn(f)(e.owner) {
			c.Transactions = append(c.Transactions, endedTransaction{e.id, e.how, []byte(e.owner.User), []byte(e.owner.Rights), e.copies})
		}
	}
	return c
}

// Restore installs the state on the new machine, before the fabric is opened there. The receiver is nil if the previous machine has failed.
func (c *Carryover) Restore(s *Service) {
	if c == nil {
		return
	}
	area := (&Call{Tenant: c.Fabric.Tenant, FabricName: c.Fabric.Name}).area()
	s.queries.SetTracking(area, c.Tracking)
	if s.Sets.Several() { // the followers of this set have not seen the changes in another
		s.Offload.Properties.Apply(replicaquery.Change{Fabric: area, Tracking: c.Tracking})
	}
	s.Compute.Log(c.Fabric.Tenant, c.Fabric.Name).Restore(c.Log)
	s.found.restore(c.Found)
	for _, t := range c.Transactions {
		owner := lease.Owner{Tenant: c.Fabric.Tenant, Fabric: c.Fabric.Name, User: string(t.User), Rights: string(t.Rights)}
		if _, known := s.finished.find(owner, t.ID); !known {
			s.finished.add(ending{id: t.ID, how: t.Status, owner: owner, copies: t.Copies})
		}
	}
}
