package devtest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// Much of a location's background work polls, or waits for a heartbeat. So a test must let time pass until that work is done. Whenever
// the process is idle, the clock skips ahead instead: that has the effect of waiting, and takes no time.

const (
	skipStep = 100 * time.Millisecond
	// fineSkipStep is far below the timeouts of a join, an apply and a request.
	fineSkipStep = 25 * time.Millisecond
	// maxStartSkip keeps the clock from running away while a start waits for something outside the process, such as a slow disk.
	maxStartSkip = 3 * time.Second
	// graceSkip covers the grace period of a request during an outage.
	graceSkip = 300 * time.Millisecond
	// quietPeriod passes after the last commit, for the work that survey cannot see, such as a materialized query or a closing window.
	quietPeriod = 600 * time.Millisecond
	// maxQuietPeriods ends the wait for an application that never stops writing.
	maxQuietPeriods = 10
	// patience is how long work may stand still before it counts as blocked, by a cut or by the delay of a retry.
	patience = 2 * time.Second
	// patienceAfterHeal outlasts the longest delay between two attempts of blocked work.
	patienceAfterHeal = 70 * time.Second

	// On the machine's clock:
	settleTimeout = time.Minute
	blockedAfter  = 10 * time.Millisecond // a request that is not blocked has mostly ended by then

	// minStops divides an advance, because only timers and schedules say when they are due.
	minStops = 16
)

// settle returns when no work is left that can be done now.
func (p *planet) settle(ctx context.Context) error { return p.await(ctx, patience, quietPeriod) }

// settleBriefly waits only for the work that survey sees.
func (p *planet) settleBriefly(ctx context.Context) error { return p.await(ctx, patience, 0) }

func (p *planet) await(ctx context.Context, patience, quiet time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	began := p.clock.Monotonic()
	version, quietUntil, periods, waitsFor := "", began, 0, "a function or a request to end"
	for p.idle.await(ctx) == nil {
		now, previous := p.clock.Monotonic(), version
		if version = p.version(); version != previous && periods < maxQuietPeriods {
			quietUntil, periods = now+quiet, periods+1
		}
		// A survey is the largest cost of a step. Within a quiet period it only has to notice new work, whose patience begins then.
		if version != previous || now >= quietUntil {
			s := p.survey(ctx)
			if p.nextDue, waitsFor = s.nextDue, p.unfinished(s, patience); waitsFor == "" && now >= quietUntil {
				return nil
			}
		}
		p.clock.jump(min(max(skipStep, (now-began)/10), time.Second))
	}
	if url := p.outgoing.inFlight(); url != "" {
		waitsFor = "the answer to " + url
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return errors.New("the test is over")
	}
	return fmt.Errorf("the application has not settled within %s, and waits for %s: look for an endless loop", settleTimeout, waitsFor)
}

// unfinished names a piece of work that is worth waiting for, or returns "".
func (p *planet) unfinished(s *survey, patience time.Duration) (name string) {
	now, since := p.clock.Monotonic(), map[string]time.Duration{}
	for _, work := range s.waiting {
		first, seen := p.waitingSince[work]
		if !seen {
			first = now
		}
		if since[work] = first; now-first < patience {
			name = work
		}
	}
	if p.waitingSince = since; s.lagging != "" {
		return s.lagging
	}
	return name
}

// skipWaits lets the clock skip ahead whenever the process is idle, until stop is called. It is for the start of a test, in which joins
// and new constraints wait for retries and heartbeats.
func (p *planet) skipWaits(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var skipping sync.WaitGroup
	skipping.Go(func() {
		for skipped := time.Duration(0); skipped < maxStartSkip && p.idle.await(ctx) == nil; skipped += fineSkipStep {
			p.clock.jump(fineSkipStep)
		}
	})
	return func() {
		cancel()
		skipping.Wait()
	}
}

// skipGrace shortens the wait of a request that a cut blocks. A location refuses it only after a grace period, in which the link might
// come back. ctx ends with the request.
func (p *planet) skipGrace(ctx context.Context) {
	until := p.clock.Monotonic() + graceSkip
	if env.Sleep(ctx, p.machine, blockedAfter) != nil {
		return
	}
	idle := newIdleWatch(p.machine, p.outgoing) // a control may be using that of the planet
	for idle.await(ctx) == nil && p.clock.Monotonic() < until {
		p.clock.jump(fineSkipStep)
	}
}

// advance moves the clock from one time to another, in Unix milliseconds. It stops at each timer and schedule that is due on the way.
func (p *planet) advance(ctx context.Context, until, from int64) error {
	switch {
	case until < from:
		return fmt.Errorf("the clock cannot go back: it is already at %s", time.UnixMilli(from).UTC().Format(time.RFC3339Nano))
	case until-p.machine.WallMs() > maxAhead.Milliseconds():
		return errors.New("the clock can be at most 50 years ahead: times and durations are in milliseconds")
	}
	if err := p.settle(ctx); err != nil {
		return err
	}
	stride := max((until-from)/minStops, time.Second.Milliseconds())
	for now := p.clock.WallMs(); now < until; now = p.clock.WallMs() {
		stop := min(until, now+stride, p.nextDue)
		p.clock.jump(time.Duration(stop-now) * time.Millisecond)
		if err := p.settleBriefly(ctx); err != nil {
			return err
		}
	}
	return p.settle(ctx)
}
