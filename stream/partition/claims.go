package partition

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream/parking"
	"github.com/selvedge-db/selvedge/value"
)

// Locations share the work of a subscription as a Kafka consumer group does: one location at a time owns each partition. A document per
// partition records this, and only one location at a time, its home, may write that document. To claim a partition, a location becomes the
// home and then writes a new term: a random fencing token, which keeps consumers of the previous term from committing their progress.

// Status is what a location knows of one partition.
type Status struct {
	Partition
	Key        string // the key of the partition's document
	Home       clock.Origin
	Term       string          // empty if no location has claimed it
	Checkpoint Checkpoint      // how far the partition has been consumed
	Overdue    parking.Summary // summary of the delayed and failed messages if one of them is due, else zero
	parkedDue  int64           // when the first of them is due, if that is in the future, else 0
}

// OwnedBy reports whether a location owns the partition.
func (s *Status) OwnedBy(o clock.Origin) bool { return s.Home == o && s.Term != "" }

// Claim is one transaction that takes ownership of partitions by beginning new terms.
type Claim struct{ Partitions []Status }

// Transaction returns the transaction that writes a new term for each partition. Fabric.Commit waits for its outcome even after
// the deadline: a term that was committed after its claim had been given up would fence out running consumers.
func (c *Claim) Transaction(newTerm func() string) fabric.Transaction {
	t := fabric.Transaction{Certain: true} // wait for the outcome even after the deadline
	for i := range c.Partitions {
		term := value.Object(value.Member{Name: "term", Value: value.String(newTerm())})
		t.Writes = append(t.Writes, fabric.NewWrite(fabric.UpsertPatch, fabric.PartitionsCollection, c.Partitions[i].Key, term))
	}
	return t
}

// Claims is the state machine that tracks the claims that one location has in flight. A new term fences all consumers of
// the previous one, so a redundant claim would cause their messages to be delivered twice. The zero value is ready.
type Claims struct{ inFlight map[string]*Claim }

// Begin returns the claim that the caller has to commit and then pass to Finish, and the earlier claims that cover other wanted
// partitions. started is nil if self owns or is claiming all of them. The caller reads the statuses after its last call of Finish.
func (c *Claims) Begin(self clock.Origin, wanted []Status) (started *Claim, earlier []*Claim) {
	for _, s := range wanted {
		if claim := c.inFlight[s.Key]; claim != nil {
			earlier = append(earlier, claim)
			continue
		}
		if s.OwnedBy(self) {
			continue
		}
		if started == nil {
			started = &Claim{}
		}
		if c.inFlight == nil {
			c.inFlight = map[string]*Claim{}
		}
		started.Partitions, c.inFlight[s.Key] = append(started.Partitions, s), started
	}
	return started, earlier
}

// Finish records that a claim was committed or has failed.
func (c *Claims) Finish(claim *Claim) {
	for i := range claim.Partitions {
		delete(c.inFlight, claim.Partitions[i].Key)
	}
}

// InFlight returns the unfinished claim of a partition, or nil. Consumers wait for it: this location becomes the home before the new term is
// committed, and in between OwnedBy can be true with the old term.
func (c *Claims) InFlight(key string) *Claim { return c.inFlight[key] }
