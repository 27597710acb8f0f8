package sim

import (
	"bytes"
	"fmt"
	"regexp"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/value"
)

// This workload tests constraints that need coordination. If two locations register the same e-mail address at once, only one may
// succeed. So each unique value, and each single-writer document, is owned by one location at a time. A location that lacks ownership
// commits a request, the owner commits a grant when the request has replicated to it, and the requester retries its transaction.
//
// Here all simulated locations (sites) compete for a few documents and addresses. The protocol is the production code
// (fabric.Acquisition, Promises.PrepareGrants), driven in simulated time: w.now and delays are in microseconds, s.wall() in
// milliseconds.

const (
	vaultName  = "vault"  // single-writer documents
	peopleName = "people" // with a unique e-mail address
)

// ownedCollections lists the two collections above and lotsName, the auction lots of auctions.go.
func ownedCollections() []fabric.CollectionSpec {
	return []fabric.CollectionSpec{{Name: vaultName, Type: fabric.DocumentCollection}, {Name: peopleName, Type: fabric.DocumentCollection},
		{Name: lotsName, Type: fabric.DocumentCollection}}
}

// ownedBy declares the constraints of a collection, with the location that creates it as their owner.
func ownedBy(c fabric.CollectionSpec, owner clock.Origin) fabric.CollectionSpec {
	var p schema.Promises
	switch c.Name {
	case fabric.PartitionsCollection:
		return fabric.PartitionsSpec(owner)
	case vaultName, locksName:
		p.Home = schema.HomeDocument
	case peopleName:
		// The first key implies the second. The second is here because the fields of a key are written together, so changing
		// only the city also rewrites the e-mail address, which must still stay unique.
		p.Unique = [][]string{{"email"}, {"city", "email"}}
	case lotsName:
		p.Increasing = []string{"high"} // the highest bid may only rise
	default:
		if addReferences(c.Name, &p); len(p.Reference) == 0 {
			return c
		}
	}
	p.Owner = owner
	c.Extra = map[string]string{schema.ExtraPromises: p.Text()}
	return c
}

// grantOwnership grants the pending ownership requests of other locations.
func (s *site) grantOwnership() {
	if !s.serves() || s.timing.bad { // the location takes no requests, or distrusts its clock
		return
	}
	s.submit(&commit{
		prepare: func() (*fabric.Prepared, error) { return s.core.Promises().PrepareGrants(s.wall()) },
		judge:   s.countEscrowTransfers, // only statistics: counts the granted shares of bounded counters
		done:    ignoreOutcome,
	})
}

func ignoreOutcome(bool, clock.Stamp) {}

// acquireTimeout is how long a transaction waits for ownership, in microseconds.
const acquireTimeout = 5_000_000

// acquire requests the ownership that the attempt p lacks, and retries the transaction once it is granted. The first call wraps
// c.prepare, which builds each attempt, and c.done, which gets the outcome, so that the request is withdrawn on success and on failure.
func (c *commit) acquire(p *fabric.Prepared) {
	s := c.s
	if c.acquisition == nil {
		s.w.count.Gathered++ // counts the transactions that had to request ownership
		c.acquisition = &fabric.Acquisition{}
		prepare := c.prepare
		c.prepare = func() (*fabric.Prepared, error) {
			p, err := prepare()
			if err != nil || p.Lacks() || p.Empty() || p.Quiet { // ownership is still missing, or there is no log entry
				return p, err
			}
			// Withdraw the request as part of p. Unused unique values and absent documents return to their default owner.
			return p, c.acquisition.AddWithdrawal(s.core, p)
		}
		done := c.done
		c.done = func(ok bool, stamp clock.Stamp) {
			c.withdrawOwnershipRequest()
			done(ok, stamp)
		}
	}
	if requestChanged := c.acquisition.AddNeeds(p, s.wall()+acquireTimeout/1000); !requestChanged {
		c.awaitOwnership(s.w.now + acquireTimeout)
		return
	}
	s.submit(&commit{prepare: func() (*fabric.Prepared, error) { return c.acquisition.Prepare(s.core, s.wall()) }, done: func(ok bool, _ clock.Stamp) {
		if ok {
			c.awaitOwnership(s.w.now + acquireTimeout)
		} else {
			c.done(false, clock.Stamp{})
		}
	}})
}

// awaitOwnership polls until this location owns all that it requested, and then retries the transaction. It gives up at the
// time until, or earlier once fault injection has ended (healed).
func (c *commit) awaitOwnership(until int64) {
	s := c.s
	ready, err := c.acquisition.Ready(s.core)
	switch {
	case err != nil:
		s.broke("looking for owners", err) // restarts the location after a disk fault; any other error fails the run
	case ready:
		c.try()
	case s.w.now > until || s.w.healed && s.w.now > until-acquireTimeout/2:
		s.w.count.Ungathered++ // counts the transactions that gave up waiting for ownership
		c.done(false, clock.Stamp{})
	default:
		s.later(20_000, func() { c.awaitOwnership(until) })
	}
}

// withdrawOwnershipRequest withdraws the ownership request of a transaction that has ended without AddWithdrawal.
func (c *commit) withdrawOwnershipRequest() {
	if c.acquisition.Withdraw || !c.acquisition.Requested() {
		return
	}
	c.acquisition.Withdraw = true
	c.s.submit(&commit{done: ignoreOutcome, prepare: func() (*fabric.Prepared, error) { return c.acquisition.Prepare(c.s.core, c.s.wall()) }})
}

// planOwners schedules writes of the same single-writer documents, and of the same few e-mail addresses, at all locations.
func (w *world) planOwners() {
	rng := w.rng.split()
	var tick func()
	tick = func() {
		if w.healed {
			return
		}
		if list := w.writable(); len(list) > 0 {
			s := pick(&rng, list)
			if clientRNG := rng.split(); rng.chance(60) {
				s.writeVault(clientRNG)
			} else {
				s.signUp(clientRNG)
			}
			s.checkUniqueEmails()
		}
		w.after(w.shared(&rng, 50_000, 600_000), tick) // shared picks a random pause in this range, scaled up beyond ten locations
	}
	w.after(500_000, tick)
}

// writeVault changes one or two single-writer documents, or occasionally removes them.
func (s *site) writeVault(rng random) {
	c := &commit{done: ignoreOutcome}
	n := 1 + rng.below(2)
	first := rng.below(4)
	remove := rng.chance(15)
	c.prepare = func() (*fabric.Prepared, error) {
		c.writes = nil
		for i := range n {
			w := fabric.NewWrite(fabric.Upsert, vaultName, fmt.Sprint("v", (first+i)%4), parse(fmt.Sprintf(`{"by":"%s","n":%d}`, s.name, rng.below(1<<20))))
			if remove {
				w = fabric.NewWrite(fabric.Remove, vaultName, w.Key, value.Value{})
				w.IgnoreAbsent = true
			}
			c.writes = append(c.writes, w)
		}
		return s.core.Prepare(fabric.Transaction{Writes: c.writes}, s.wall())
	}
	s.submit(c)
}

// signUp sets a document's contested e-mail address, changes another field, or removes the document.
func (s *site) signUp(rng random) {
	key, email := fmt.Sprint("p", rng.below(6)), fmt.Sprintf(`{"email":"e%d"}`, rng.below(4))
	c := &commit{done: ignoreOutcome}
	c.prepare = func() (*fabric.Prepared, error) {
		w := fabric.NewWrite(fabric.UpsertPatch, peopleName, key, parse(email))
		switch n := rng.below(10); {
		case n < 2:
			w = fabric.NewWrite(fabric.Remove, peopleName, key, value.Value{})
			w.IgnoreAbsent = true
		case n < 4:
			w.Document = parse(fmt.Sprintf(`{"name":"n%d"}`, rng.below(100))) // may bring a removed document back
		case n < 6:
			w.Document = parse(fmt.Sprintf(`{"city":"c%d"}`, rng.below(3)))
		}
		c.writes = []fabric.Write{w}
		return s.core.Prepare(fabric.Transaction{Writes: c.writes}, s.wall())
	}
	s.submit(c)
}

// checkUniqueEmails checks that no two documents have the same e-mail address.
func (s *site) checkUniqueEmails() {
	if !s.up {
		return // its disk has just failed
	}
	v := s.core.NewView(s.wall())
	defer func() { _ = v.Close() }()
	keyByEmail := map[string]string{}
	err := v.Each(peopleName, "", false, func(d fabric.Document) bool {
		email, _ := value.Lazy(d.Text).Get("email")
		if text := string(value.AppendJSON(nil, email)); !email.IsNull() {
			if other, duplicate := keyByEmail[text]; duplicate {
				s.w.ledger.CheckDuplicate(s.book(), peopleName, text, d.Key, other)
			}
			keyByEmail[text] = d.Key
		}
		return true
	})
	if err != nil && codeOf(err) != fabric.CollectionNotFound {
		s.w.fail(check.Ownership, s, "reading people: %v", err)
	}
}

// tornOwners injects a deliberate bug (a mutant), to prove that the checks detect it. It filters the writes to the store, and returns
// false to drop one:
//   - "unlisted-values" drops 30% of the index entries of e-mail addresses.
//   - "forgotten-handover" drops the vault's ownership transfers (keys with "t:") whose key contains this location's id.
func (s *site) tornOwners(key, record []byte) ([]byte, bool) {
	if len(key) <= layout.PrefixLen {
		return record, true
	}
	kind := key[layout.PrefixLen]
	if s.w.mutant == "unlisted-values" {
		return record, kind != layout.Indexes || !emailIndexPattern().Match(key) || !s.rng.chance(30)
	}
	ownerPart := fmt.Sprintf(":%d:", s.self)
	return record, kind != layout.Documents || !bytes.Contains(key, []byte("t:"+vaultName)) || !bytes.Contains(key, []byte(ownerPart))
}

// emailIndexPattern matches the index entries of e-mail addresses.
func emailIndexPattern() *regexp.Regexp { return regexp.MustCompile(`(?s)e[0-3][^a-z]*p[0-5][^a-z]*$`) }

// tamperSuccessors injects another deliberate bug: this location inherits what an evicted location owns before the eviction is complete.
// The heir is recorded under the key "h:" followed by the id of the evicted location.
func (s *site) tamperSuccessors(change member.Change) {
	if (s.w.mutant == "early-heir" || s.w.mutant == "early-takeover") && change.Kind == member.Evict {
		s.inherit(change.Origin)
	}
	if s.w.mutant == "hasty-heir" && change.Takeover {
		for _, m := range s.core.Members().Closed() {
			s.inherit(m.Origin)
		}
	}
}

func (s *site) inherit(from clock.Origin) {
	heir := fabric.NewWrite(fabric.Upsert, fabric.OwnersCollection, fmt.Sprintf("h:%d", from), parse(fmt.Sprintf(`{"to":%d}`, s.self)))
	s.submit(&commit{done: ignoreOutcome, prepare: func() (*fabric.Prepared, error) {
		return s.core.Prepare(fabric.Transaction{Writes: []fabric.Write{heir}}, s.wall())
	}})
}
