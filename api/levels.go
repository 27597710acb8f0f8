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

// level is what a request asks of what it reads.
type level struct {
	said    bool // by the request, not by a default
	strong  bool // all that was acknowledged before the request
	session bool // not older than what the session has seen
	bounded bool // not older than age
	age     time.Duration
	stable  bool // it is at every location
}

// parseLevel reads Selvedge-Consistency.
func parseLevel(text string) (level, error) {
	name, rest, valued := strings.Cut(text, "=")
	switch name = strings.TrimSpace(name); {
	case text == "":
		return level{session: true}, nil
	case name == "session" && !valued:
		return level{said: true, session: true}, nil
	case name == "eventual" && !valued:
		return level{said: true}, nil
	case name == "stable" && !valued:
		return level{said: true, session: true, stable: true}, nil
	case name == "strong" && !valued:
		return level{said: true, session: true, strong: true}, nil
	case name == "bounded":
		age, err := time.ParseDuration(strings.TrimSpace(rest))
		if err != nil || age < time.Millisecond {
			return level{}, Fail(BadParameter, "Selvedge-Consistency: %s; say how old the data may be, from 1ms on, as in bounded=500ms", quote(text))
		}
		return level{said: true, session: true, bounded: true, age: age}, nil
	}
	return level{}, Fail(BadParameter, "Selvedge-Consistency: %s; want eventual, session, bounded=500ms, stable or strong", quote(text))
}

// parseCopies reads Selvedge-Durability: at how many locations a write is on disk before it is acknowledged.
func (c *Call) parseCopies(text string) error {
	if text == "" || text == "local" {
		return nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		return Fail(BadParameter, "Selvedge-Durability: %s; want local, or the number of locations that have a write on disk before it is acknowledged, as in 2", quote(text))
	}
	if _, members := fabric.Standing(c.Fabric); n > len(members.Counted()) {
		return Fail(BadParameter, "Selvedge-Durability: %d; fabric %s lives at %d locations", n, quote(c.FabricName), len(members.Counted()))
	}
	c.copies = n
	return nil
}

// refuseCopies refuses a write to a local collection or stream that asks for copies at other locations. A function decides by itself
// what it keeps locally.
func refuseCopies(c *Call, collection string) error {
	if c.copies < 2 || c.inFunction {
		return nil
	}
	if in, ok := c.Fabric.Collection(collection); ok && onlyHere(in) {
		return Fail(BadParameter, "Selvedge-Durability: %d; %s is local, so no other location stores it: write without the header", c.copies, quote(collection))
	}
	return nil
}

// catchUp waits until the copy of the fabric here is as new as a bounded read wants it.
func (s *Service) catchUp(ctx context.Context, c *Call, l level) error {
	err := othersHave(ctx, s, c, replication.Want{Fresh: true, AgeMs: l.age.Milliseconds()})
	var unmet *replication.Unmet
	if !errors.As(err, &unmet) {
		return err
	}
	known := "is not known"
	if unmet.AgeMs >= 0 {
		known = fmt.Sprintf("is %s old", time.Duration(unmet.AgeMs)*time.Millisecond)
	}
	return unmetBy(err, "this location cannot show data that is at most %s old: what it has of %s %s", l.age, places(unmet), known)
}

// othersHave waits for other locations. While it waits, the request gives up its share of the processor.
func othersHave(ctx context.Context, s *Service, c *Call, want replication.Want) (err error) {
	c.work.Rest(ctx, func() { err = s.planet.Await(ctx, c.Tenant, c.FabricName, want) })
	return err
}

// Concludes says whether the reply has to wait for other locations.
func (c *Call) Concludes() bool {
	return c.stable || c.copies > 1 || c.joined != nil || c.system != nil
}

// Conclude waits for what the request asks of other locations before it is answered: that they have what the reply shows,
// or what it wrote.
func (s *Service) Conclude(ctx context.Context, c *Call, wrote bool) error {
	if c.joined != nil {
		return confirmJoined(ctx, c, wrote)
	}
	var err error
	if c.system != nil {
		c.work.Rest(ctx, func() { err = s.Conclude(ctx, c.system, wrote) })
	}
	if err != nil || c.Fabric == nil {
		return err
	}
	var unmet *replication.Unmet
	if c.stable {
		err := othersHave(ctx, s, c, replication.Want{Held: c.seen, Copies: replication.Everywhere})
		if errors.As(err, &unmet) && wrote {
			return unmetWrite(c, err, "this is not at every location yet: waited for %s. What the request wrote is committed and not undone", places(unmet))
		}
		if errors.As(err, &unmet) {
			return unmetBy(err, "what was read is not at every location yet: waited for %s", places(unmet))
		}
		if err != nil {
			return err
		}
	}
	if c.copies < 2 || !wrote {
		return nil
	}
	err = othersHave(ctx, s, c, replication.Want{Held: basisOf(c), Copies: c.copies})
	if errors.As(err, &unmet) {
		return unmetWrite(c, err, "the write is committed and on disk here, but not yet at %d locations: waited for %s. It is not undone", c.copies, places(unmet))
	}
	return err
}

// basisOf is what must be on disk at other locations before a write is acknowledged. A repeat, or a write that changes nothing,
// has no log entry of its own and rests on any earlier one. Entries of other locations have two copies already.
func basisOf(c *Call) clock.Vector {
	all := c.seen.Max(c.Fabric.Seen())
	if c.copies > 2 {
		return all.Max(c.replayed)
	}
	self := c.self()
	return c.replayed.Max(clock.VectorOf(clock.Row{Origin: self, Time: all.At(self)}))
}

// repeatCommitHelp replaces the help of DeadlineExceeded: the id of a transaction does what an idempotency key does for other writes.
const repeatCommitHelp = "Repeat PUT /transaction/ID: a transaction is committed only once. `Selvedge-Deadline` allows more time."

// unmetWrite is unmetBy for a write that is committed, and says how to wait longer.
func unmetWrite(c *Call, cause error, format string, args ...any) error {
	if c.commits {
		return AsError(unmetBy(cause, format+"; to wait on, repeat the commit", args...)).WithHelp(repeatCommitHelp)
	}
	return unmetBy(cause, format+"; to wait on, repeat it with the same Idempotency-Key", args...)
}

func unmetBy(cause error, format string, args ...any) error {
	e := Fail(DeadlineExceeded, format, args...)
	e.cause = cause
	return e
}

func places(u *replication.Unmet) string {
	if len(u.Locations) == 0 {
		return "other locations"
	}
	return strings.Join(u.Locations, ", ")
}

// committed notes a commit, for the session and for what waits until other locations have it.
func (c *Call) committed(r *fabric.Receipt) {
	c.saw(r.Vector)
	if r.Replayed {
		c.replayed = c.replayed.Max(clock.VectorOf(clock.Row{Origin: r.Stamp.Origin, Time: r.Stamp.Time}))
	}
}

// includes notes what a part of the request saw and what it answered again.
func (c *Call) includes(part *Call) {
	c.saw(part.seen)
	c.replayed = c.replayed.Max(part.replayed)
	c.newest, c.stable = c.newest || part.newest, c.stable || part.stable
}
