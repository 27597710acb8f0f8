package api

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/replication"
)

// Replication is asynchronous: a read may be stale, and a new write is at one location only. With two headers, a client can ask
// for more. Its request (Call) then waits for other locations, before it reads (catchUp) or before the reply (awaitDurability).

// level is the consistency level of a request's reads, from the header Selvedge-Consistency.
type level struct {
	explicit bool // the request names the level; it is not a default
	strong   bool // reads see everything that was acknowledged before the request
	session  bool // not older than what the client has seen, according to its session token
	bounded  bool // not older than maxAge
	maxAge   time.Duration
	stable   bool // reads show only what every location has
}

func parseLevel(text string) (level, error) {
	name, rest, hasValue := strings.Cut(text, "=")
	switch name = strings.TrimSpace(name); {
	case text == "":
		return level{session: true}, nil
	case name == "session" && !hasValue:
		return level{explicit: true, session: true}, nil
	case name == "eventual" && !hasValue:
		return level{explicit: true}, nil
	case name == "stable" && !hasValue:
		return level{explicit: true, session: true, stable: true}, nil
	case name == "strong" && !hasValue:
		return level{explicit: true, session: true, strong: true}, nil
	case name == "bounded":
		age, err := time.ParseDuration(strings.TrimSpace(rest))
		if err != nil || age < time.Millisecond {
			return level{}, Fail(BadParameter, "Selvedge-Consistency: %s; want a maximum staleness of at least 1ms, as in bounded=500ms", quote(text))
		}
		return level{explicit: true, session: true, bounded: true, maxAge: age}, nil
	}
	return level{}, Fail(BadParameter, "Selvedge-Consistency: %s; want eventual, session, bounded=500ms, stable or strong", quote(text))
}

// parseCopies reads Selvedge-Durability: the number of locations that must have a write on disk before it is acknowledged.
func (c *Call) parseCopies(text string) error {
	if text == "" || text == "local" {
		return nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		return Fail(BadParameter, "Selvedge-Durability: %s; want local, or the number of locations that have a write on disk before it is acknowledged, as in 2", quote(text))
	}
	if _, members := c.Fabric.Membership(); n > len(members.Counted()) { // the fabric's locations, including those being evicted
		return Fail(BadParameter, "Selvedge-Durability: %d; fabric %s lives at %d locations", n, quote(c.FabricName), len(members.Counted()))
	}
	c.copies = n
	return nil
}

// checkCopiesPossible refuses a write that asks for copies at other locations if its collection or stream is unreplicated (local).
func checkCopiesPossible(c *Call, collection string) error {
	if c.copies < 2 || c.InFunction { // a server-side function decides by itself what it keeps unreplicated
		return nil
	}
	if coll, ok := c.Fabric.Collection(collection); ok && isLocalOnly(coll) {
		return Fail(BadParameter, "Selvedge-Durability: %d; %s is local, so no other location stores it: write without the header", c.copies, quote(collection))
	}
	return nil
}

// catchUp waits until the local copy of the fabric is fresh enough for a bounded read.
func (s *Service) catchUp(ctx context.Context, c *Call, l level) error {
	err := awaitLocations(ctx, s, c, replication.Want{Fresh: true, AgeMs: l.maxAge.Milliseconds()})
	var unmet *replication.Unmet
	if !errors.As(err, &unmet) {
		return err
	}
	ageText := "is not known"
	if unmet.AgeMs >= 0 {
		ageText = fmt.Sprintf("is %s old", time.Duration(unmet.AgeMs)*time.Millisecond)
	}
	return replicationTimeout(err, "this location cannot show data that is at most %s old: what it has of %s %s", l.maxAge, locationNames(unmet), ageText)
}

// awaitLocations waits for other locations. While it waits, the request gives up its share of the processor.
func awaitLocations(ctx context.Context, s *Service, c *Call, want replication.Want) (err error) {
	c.work.Wait(ctx, func() { err = s.planet.Await(ctx, c.Tenant, c.FabricName, want) })
	return err
}

// needsOtherLocations reports whether awaitDurability may have to wait for other locations.
func (c *Call) needsOtherLocations() bool {
	return c.stable || c.copies > 1 || c.joined != nil || c.system != nil || c.needsDeputy()
}

// awaitDurability waits until the data that the request read or wrote has reached as many locations as it asked for.
func (s *Service) awaitDurability(ctx context.Context, c *Call, wrote bool) error {
	if c.joined != nil { // the request is part of an open transaction, so it has committed nothing
		return confirmTransactionReads(ctx, c, wrote)
	}
	var err error
	if c.system != nil { // a write to the cluster's metadata (the system fabric) has a Call of its own
		c.work.Wait(ctx, func() { err = s.awaitDurability(ctx, c.system, wrote) })
	}
	if err != nil || c.Fabric == nil {
		return err
	}
	if err := c.awaitMarkedDeputy(ctx, wrote); err != nil {
		return err
	}
	var unmet *replication.Unmet // names the locations that were still behind when the wait ended
	if c.stable {                // every location must have on disk what the reply shows, the version vector c.seen
		err := awaitLocations(ctx, s, c, replication.Want{Held: c.seen, Copies: replication.Everywhere})
		switch timedOut := errors.As(err, &unmet); {
		case timedOut && wrote:
			return writeTimeout(c, err, "this is not at every location yet: waited for %s. What the request wrote is committed and not undone", locationNames(unmet))
		case timedOut:
			return replicationTimeout(err, "what was read is not at every location yet: waited for %s", locationNames(unmet))
		case err != nil:
			return err
		}
	}
	if c.copies < 2 || !wrote {
		return nil
	}
	c.work.Wait(ctx, func() { err = s.AwaitCopies(ctx, c.Tenant, c.FabricName, c.Fabric, durabilityVector(c), c.copies) })
	if errors.As(err, &unmet) {
		return writeTimeout(c, err, "the write is committed and on disk here, but not yet at %d locations: waited for %s. It is not undone", c.copies, locationNames(unmet))
	}
	return err
}

// durabilityVector returns the version vector to wait for after a write. It covers all earlier commits, since a retry or a no-op
// has no log entry of its own. Commits from other locations already have two copies, so they count only if c.copies is above 2.
func durabilityVector(c *Call) clock.Vector {
	all := c.seen.Max(c.Fabric.Seen())
	if c.copies > 2 {
		return all.Max(c.replayed)
	}
	self := c.localOrigin() // this location's replica id
	return c.replayed.Max(clock.VectorOf(clock.Row{Origin: self, Time: all.At(self)}))
}

// writeTimeout is the timeout error for a write that is committed.
func writeTimeout(c *Call, cause error, format string, args ...any) error {
	if c.commits { // the call commits an interactive transaction
		format += "; to keep waiting, repeat the commit"
	}
	return replicationTimeout(cause, format, args...)
}

func replicationTimeout(cause error, format string, args ...any) error {
	return Fail(DeadlineExceeded, format, args...).WithCause(cause)
}

func locationNames(u *replication.Unmet) string {
	if len(u.Locations) == 0 {
		return "other locations"
	}
	return strings.Join(u.Locations, ", ")
}

// recordCommit records a commit for the session token and for awaitDurability.
func (c *Call) recordCommit(r *fabric.Receipt) {
	if c.saw(r.Vector); r.Unconfirmed {
		c.relyOnConstraint(true)
	}
	if r.Replayed { // an idempotent retry; Stamp is the location and time of the original commit
		c.replayed = c.replayed.Max(clock.VectorOf(clock.Row{Origin: r.Stamp.Origin, Time: r.Stamp.Time}))
	}
}
