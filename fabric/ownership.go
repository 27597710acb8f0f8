package fabric

import (
	"context"
	"time"
)

// Some transactions must own something before they are sequenced. What that is shows when they are prepared. So the commit
// loop prepares a transaction, acquires the first thing that it lacks, and prepares it again, because others may have
// written while it waited. A transaction that lacks nothing is queued.
//
// HAZARD: a transaction that has lost several times is prepared on the sequencing side (request.inOrder), where nothing can
// wait. It may lack something new then. For claims this is harmless; a kind that must hold always has to be checked there too.

// acquisition waits until a transaction owns one thing, or fails with the reason why it cannot.
type acquisition func(context.Context) error

// missing returns how to acquire the first thing that a prepared transaction lacks, nil when it lacks nothing.
//
// The table lists the kinds of ownership in the order in which they are acquired. Each entry runs in every attempt of every
// commit, so it must be cheap when nothing is missing. It must not ask again for what its acquisition has obtained or given
// up, or the commit never ends.
func (p *pipeline) missing(t *Prepared, c *committing) acquisition {
	for _, kind := range [...]func(*pipeline, *Prepared, *committing) acquisition{
		(*pipeline).membership, (*pipeline).holdings, (*pipeline).rights, (*pipeline).rightOfWay,
	} {
		if acquire := kind(p, t, c); acquire != nil {
			return acquire
		}
	}
	return nil
}

// patience is how long one commit waits for the claims of other transactions, all in all. Then it goes on, and they may
// lose once more: a query that runs for long must not hold up the writers of what it reads.
const patience = time.Second

// rightOfWay is missing while an older transaction that runs again claims what this one writes (package claims).
func (p *pipeline) rightOfWay(t *Prepared, c *committing) acquisition {
	older := p.claims.Blocking(&t.Prepared, c.age)
	if older == nil {
		return nil
	}
	now := p.cfg.Env.Clock.Monotonic()
	if c.until == 0 {
		c.until = now + patience
	}
	if c.age == 0 {
		c.age = p.claims.Age()
	}
	left := c.until - now
	if left <= 0 {
		return nil
	}
	return func(ctx context.Context) error {
		timer := p.cfg.Env.Clock.Timer(left)
		defer timer.Stop()
		select {
		case <-older.Ended():
		case <-timer.C():
		case <-ctx.Done():
			return timedOut(ctx, "nothing was written; an older transaction works on the same documents")
		}
		return nil
	}
}
