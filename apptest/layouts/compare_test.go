package layouts

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
)

// step is one thing that a program does, with what the test needs to predict its refusals.
type step struct {
	area, name  string
	request     string             // "METHOD PATH BODY", with marked keys
	run         func(*user) answer // replaces the sending of the request, whose keys still count
	pick        string             // the member of a successful reply that is compared; all by default
	unordered   bool               // the rows of the answer have no fixed order
	at          int                // see site.entrance
	looksUpBare bool               // it leaves out the prefixes of keys where it may

	scans      bool // it reads all regions, not only those of its keys
	aggregates bool // it needs only what the policy "aggregates" lets leave
	scored     bool // it adds up the terms of all regions, which only the policy "forward" allows, also at a member
	spools     bool // it needs a temporary file of the rows, which no policy allows an outsider
	bulk       bool // its items fail one by one, so it is sent where none is refused
	readOnly   bool // the program can go on after a difference
	auxiliary  bool // it prepares other steps, so its success says nothing about the area

	// parts has the writes of a transaction as single requests. With filtered, it writes only those whose keys it returns.
	parts    []part
	filtered bool

	// A step that observes background work is repeated until it has the answer that oracle gives on the plain fabric.
	oracle func(*user) answer
	// A step with whileMoving is repeated until the move has ended, and must give the same answer each time.
	whileMoving bool

	want string // the canonical answer of the plain fabric
}

func (st *step) kind() string { return st.area + ": " + st.name }

type part struct {
	key     key
	request string // RESULT stands for the only row of the answer
}

// difference is a step at which a layout does not behave as the plain fabric.
type difference struct {
	layout string
	index  int
	step   *step
	detail string
}

// play runs a program. The plain fabric must be first, because it records the answers in the steps.
func (s *site) play(p *program) (found []difference) {
	u := s.newUser(p.storesBare)
	diverged := false
	for i, st := range p.steps {
		if diverged && i < p.cleanup || s.undefined[st.area] != nil {
			continue
		}
		if i == p.cleanup {
			u.stopBackground()
		}
		u.current, u.at, u.exchanges = st, st.at, nil
		began, before := time.Now(), s.timings[st.kind()]
		if err := withStacksIfHung(func() error { return errors.Join(s.moveBefore(p, i), u.check()) }); err != nil {
			last := u.exchanges[max(0, len(u.exchanges)-3):]
			found = append(found, difference{s.name, i, st, strings.Join(append(slices.Compact(last), err.Error()), "\n")})
			diverged = diverged || !st.readOnly
		}
		s.timings[st.kind()] = timing{before.steps + 1, before.total + time.Since(began)}
	}
	s.session = u.session
	return found
}

func (u *user) perform() answer {
	st := u.current
	if st.run != nil {
		return st.run(u)
	}
	a := u.fetch(st.request)
	if a.ok() && st.pick != "" {
		return success(member(a.body, st.pick))
	}
	return a
}

// record notes the answer of the plain fabric.
func (u *user) record() error {
	st := u.current
	if st.oracle != nil {
		st.want = u.canonical(st.oracle(u))
		return testplanet.Poll(u.patience, func() error { return u.compare(u.perform()) })
	}
	a := u.perform()
	st.want = u.canonical(a)
	if !a.ok() && !slices.Contains([]int{http.StatusForbidden, http.StatusNotFound, http.StatusConflict, http.StatusPreconditionFailed, http.StatusUnprocessableEntity}, a.status) {
		return fmt.Errorf("the program is not valid: %s", st.want)
	}
	return nil
}

func (u *user) check() error {
	st, counts := u.current, u.tallies[u.current.area]
	if u.name == plainLayout().name {
		return u.record()
	}
	if counts == nil || st.auxiliary {
		counts = new(tally)
	}
	if st.bulk && u.isForbidden() || u.isRestricted() && u.move != nil { // during a move it is open who is an outsider
		u.at = 0
	}
	began := time.Now()
	a := u.perform()
	if st.scored && u.isRestricted() {
		counts.policyRefusals++
		return checkScoresRefused(a)
	}
	if u.isForbidden() {
		switch {
		case isPolicyRefusal(a), st.spools && isScopeRefusal(a):
			counts.policyRefusals++
		case a.ok(), u.compare(a) != nil && !(u.writesTwoScopes() && isScopeRefusal(a)): // it may fail before it gets to the other region
			return fmt.Errorf("the policy forbids this request, but the answer is %.1500s", u.canonical(a))
		}
		u.at = 0
		a = u.perform()
	}
	if u.writesTwoScopes() && isScopeRefusal(a) {
		counts.scopeRefusals++
		return u.writeApart()
	}
	if u.copiesBetweenRegions() && isPolicyRefusal(a) {
		counts.policyRefusals++
		return u.writeApart()
	}
	err := u.compare(a)
	if err != nil && (st.oracle != nil || u.mayReadStaleView(time.Since(began))) && a.ok() {
		err = testplanet.Poll(u.patience, func() error { return u.compare(u.perform()) })
	}
	for err == nil && st.whileMoving && u.move.continues() {
		err = u.compare(u.perform())
	}
	if err == nil && a.ok() {
		counts.successes++
	} else if err == nil {
		counts.errors++
	}
	return err
}

func (u *user) compare(a answer) error {
	got, want := u.canonical(a), u.current.want
	if got == want {
		return nil
	}
	same := 0
	for same < min(len(got), len(want)) && got[same] == want[same] {
		same++
	}
	from := max(0, same-200)
	return fmt.Errorf("from byte %d:\n got %.600s\nwant %.600s", from, got[from:], want[from:])
}

// isForbidden predicts whether the step needs something that a region does not give to the location at which it is sent.
func (u *user) isForbidden() bool {
	st := u.current
	if !u.hasRegions() || u.outside == region.Forward && !st.spools || st.aggregates && u.outside == region.Aggregates {
		return false
	}
	_, location := u.entrance(u.at)
	keys := markedKey.FindAllString(st.request, -1)
	for name, members := range u.members {
		needed := st.scans || slices.ContainsFunc(keys, func(marked string) bool { return u.regionOf(key(marked[1:])) == name })
		if needed && !slices.Contains(members, location) {
			return true
		}
	}
	return false
}

func (st *step) writes() []part {
	return slices.DeleteFunc(slices.Clone(st.parts), func(p part) bool { return st.filtered && !strings.Contains(st.want, string(p.key)) })
}

func (u *user) writesTwoScopes() bool {
	writes := u.current.writes()
	return slices.ContainsFunc(writes, func(p part) bool { return u.scopeOf(p.key) != u.scopeOf(writes[0].key) })
}

// copiesBetweenRegions predicts whether a transaction reads a region that lets no rows leave, and writes another one.
func (u *user) copiesBetweenRegions() bool {
	st, writes := u.current, u.current.writes()
	isElsewhere := func(marked string) bool { return u.regionOf(key(marked[1:])) != u.regionOf(writes[0].key) }
	return u.isRestricted() && len(writes) > 0 && (st.scans || slices.ContainsFunc(markedKey.FindAllString(st.request, -1), isElsewhere))
}

// writeApart gives the layout the effects that a refused transaction had on the plain fabric.
func (u *user) writeApart() (err error) {
	if strings.HasPrefix(u.current.want, "2") {
		for _, p := range u.current.writes() {
			err = errors.Join(err, u.require(strings.Replace(p.request, "RESULT", strings.Trim(u.current.want[len("200 "):], "[]"), 1)))
		}
	}
	return err
}

func isPolicyRefusal(a answer) bool {
	return isScopeRefusal(a) && strings.Contains(fmt.Sprint(member(a.body, "errorMessage")), "policy forbids") ||
		a.status == http.StatusTemporaryRedirect || a.status == http.StatusMisdirectedRequest && member(a.body, "errorCode") == "outside-region"
}

func isScopeRefusal(a answer) bool { return member(a.body, "errorCode") == "wrong-scope" }
