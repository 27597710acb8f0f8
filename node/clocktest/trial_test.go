package clocktest

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/value"
)

const (
	fabric = "_system"
	// short is a lifetime that ends within a round. long outlasts the test, but is less than the error of a clock.
	short = 2 * time.Second
	long  = time.Hour
	// noticeTime is enough for the locations to connect and to compare their clocks.
	noticeTime = 5 * time.Second
	// brief is the deadline of a request that may have to wait for a location that is cut off.
	brief = "Selvedge-Deadline: 300ms"
	// storeTime is enough for a location to store the time that it can prove.
	storeTime = 11 * time.Second
	// downtime is what a location that starts cut off cannot prove to have passed.
	downtime = 10 * time.Second
	// The warnings of a location that doubts its time.
	unconfirmed = "not confirmed by another location"
	stampsAhead = "has left the timestamps"
)

// workload uses one feature at all locations, and remembers what they have acknowledged.
type workload interface {
	// act makes the requests of one round.
	act()
	// check compares a location with what was acknowledged. All short lifetimes have ended by then.
	check(at string) error
}

// trial is a planet of three locations under one fault.
type trial struct {
	*testplanet.Planet
	wrong     string   // the machine with the wrong clock
	machines  []string // one of each location
	workloads []workload
	round     int
	phase     phase
	heal      func()
	heldBack  bool // syd has stamped writes in the future, which the others apply when that time has come
	stalls    bool // that takes hours
	finished  bool // the fault is over, so every location must have everything
}

// newTrial lets syd create the planet, which makes it the first home of timers and schedules.
func newTrial(t *testing.T, set bool) *trial {
	syd := []string{"syd"}
	if set {
		syd = []string{"syd/a1", "syd/a2", "syd/a3"}
	}
	r := &trial{Planet: testplanet.New(t, append(syd, "fra", "tok")...), wrong: syd[0], machines: []string{"fra", syd[0], "tok"}, heal: func() {}}
	r.Settle(fabric)
	return r
}

// enter changes the clock and the links of the wrong machine, and checks what the operator is told.
func (r *trial) enter(p phase) {
	r.phase, r.heldBack = p, r.heldBack || p.cut && p.crash && p.offset > 0
	r.heal()
	if p.crash && p.cut {
		r.Pass(storeTime)
	}
	if p.cut {
		fra, tok := r.Cut("syd", "fra"), r.Cut("syd", "tok")
		r.heal = func() { fra(); tok() }
	}
	if p.crash {
		r.Crash(r.wrong)
	}
	if p.crash && p.cut {
		r.Pass(downtime)
	}
	r.SetClock(r.wrong, p.offset)
	r.Start(r.wrong)
	r.Pass(noticeTime)
	if p.told != "" {
		r.await(func() error { return r.checkTold(p.told) })
	}
	if p.served != "" {
		r.report(checkServed(r.Call(r.wrong, fabric, "GET /mesh/events"), p.served))
	}
	switch {
	case r.startedAlone(r.wrong):
		r.report(wantText(r.health(r.wrong), unconfirmed))
	case p.offset == 0 && r.stalls:
		r.await(func() error { return wantText(r.health(r.wrong), stampsAhead) })
	case p.offset == 0:
		r.await(r.checkHealthy)
	}
	if r.heldBack && !p.cut {
		r.await(func() error {
			return wantText(r.Call("fra", fabric, "GET /mesh/events").String(), "is ahead of the clock")
		})
	}
}

func (r *trial) checkTold(text string) error {
	if r.wrong != "syd" { // another machine owns the location, which is healthy
		return wantText(r.Call(r.wrong, fabric, "GET /machines").String(), text)
	}
	return errors.Join(wantText(r.health(r.wrong), text), wantText(r.Call(r.wrong, fabric, "GET /mesh/events").String(), text))
}

// checkServed looks for the event that tells how wrong the time of a location was.
func checkServed(events value.Value, text string) error {
	_, event, _ := strings.Cut(events.String(), "this location went by a time")
	event, _, _ = strings.Cut(event, `"`)
	return wantText(event, text)
}

// startedAlone reports whether a machine has heard no other clock since its start.
func (r *trial) startedAlone(at string) bool { return at == r.wrong && r.phase.cut && r.phase.crash }

// request is Try. It reports whether the reply has one of the two warnings that excuse a wrong judgement of time, and checks that exactly
// the right machines give them.
func (r *trial) request(at, request string, headers ...string) (reply value.Value, warned bool, err error) {
	r.Helper()
	reply, header, err := r.Exchange(at, fabric, request, headers...)
	warning := header.Get("Selvedge-Warning")
	if strings.Contains(warning, unconfirmed) != r.startedAlone(at) || strings.Contains(warning, stampsAhead) && !(r.heldBack && at == r.wrong) {
		r.report(fmt.Errorf("%s at %s has the warning %q", request, at, warning))
	}
	return reply, r.startedAlone(at) || strings.Contains(warning, stampsAhead), err
}

func wantText(page, text string) error {
	if !strings.Contains(page, text) {
		return fmt.Errorf("the operator does not read %q in %s", text, page)
	}
	return nil
}

func (r *trial) checkHealthy() error {
	for _, at := range r.machines {
		if health := r.health(at); strings.Contains(health, "clock") || !strings.Contains(health, `"ready":true`) {
			return fmt.Errorf("all clocks are right, but %s says %s", at, health)
		}
	}
	return nil
}

func (r *trial) health(at string) string {
	reply, err := http.Get(r.URL(at) + "/health/ready")
	r.Must(err)
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	r.Must(err)
	return string(body)
}

// runRound lets all workloads act, and checks the locations whose clocks are right.
func (r *trial) runRound() {
	r.round++
	for _, w := range r.workloads {
		w.act()
	}
	r.Pass(short + time.Second)
	for _, w := range r.workloads {
		r.report(errors.Join(w.check("fra"), w.check("tok")))
	}
}

// finish checks all locations after the fault.
func (r *trial) finish() {
	if r.stalls { // syd must have kept all that it has accepted or received
		for _, w := range r.workloads {
			switch w.(type) {
			case *expiry, *retention:
				r.report(w.check(r.wrong))
			}
		}
		return
	}
	r.finished = true
	r.await(func() (err error) {
		for _, w := range r.workloads {
			for _, at := range r.machines {
				err = errors.Join(err, w.check(at))
			}
		}
		return err
	})
	r.Settle(fabric)
}

// await is Eventually for a costly attempt, and lets the test go on after a failure.
func (r *trial) await(attempt func() error) {
	r.Helper()
	err := attempt()
	for end := time.Now().Add(testplanet.Patience); err != nil && time.Now().Before(end); err = attempt() {
		r.Pass(time.Second)
	}
	r.report(err)
}

func (r *trial) report(err error) {
	r.Helper()
	if err != nil {
		r.Errorf("round %d, %+v:\n%v", r.round, r.phase, err)
	}
}

// define makes requests at a location, and waits until all have their effects.
func (r *trial) define(at string, requests ...string) {
	r.Helper()
	for _, request := range requests {
		r.Call(at, fabric, request)
	}
	r.Settle(fabric)
}

// write reports whether a request was acknowledged. Only the machine with the wrong clock may refuse it, and must name the clock as the cause.
func (r *trial) write(at, format string, arguments ...any) (acknowledged bool) {
	r.Helper()
	_, _, err := r.request(at, fmt.Sprintf(format, arguments...))
	return r.isAcknowledged(at, err)
}

func (r *trial) isAcknowledged(at string, err error) bool {
	r.Helper()
	if !(at == r.wrong && r.phase.offset != 0 && hasStatus(err, http.StatusServiceUnavailable) && strings.Contains(err.Error(), "clock")) {
		r.report(err)
	}
	return err == nil
}

func hasStatus(err error, status int) bool {
	var refusal *testplanet.StatusError
	return errors.As(err, &refusal) && refusal.Status == status
}

// name returns a key for what a machine writes in this round.
func (r *trial) name(at string) string { return fmt.Sprintf("%s-%d", at[:3], r.round) }

// mustHaveArrived reports whether the other locations must have the write with a name by now.
func (r *trial) mustHaveArrived(name string) bool {
	return r.finished || !strings.HasPrefix(name, "syd") || strings.HasPrefix(name, "syd-1")
}

func (r *trial) rows(at, query string) []value.Value {
	rows, _ := r.Call(at, fabric, fmt.Sprintf(`POST /cursor {"query": %q}`, query)).Get("result")
	return rows.Items()
}

// compare checks that a location has each acknowledged name once, and no other.
func (r *trial) compare(what, at string, found []value.Value, acknowledged []string) (err error) {
	counts := map[string]int{}
	for _, name := range found {
		counts[name.Str()]++
	}
	for _, name := range acknowledged {
		if n := counts[name]; n > 1 || n == 0 && r.mustHaveArrived(name) {
			err = errors.Join(err, fmt.Errorf("%s: %s has %s %d times", what, at, name, n))
		}
		delete(counts, name)
	}
	if len(counts) > 0 {
		err = errors.Join(err, fmt.Errorf("%s: %s must not have %v", what, at, counts))
	}
	return err
}

func member(v value.Value, name string) value.Value {
	m, _ := v.Get(name)
	return m
}
