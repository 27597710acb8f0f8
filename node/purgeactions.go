package node

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/fabric"
)

// An action keeps what it has read in its variables, and can put it into a global request at any later time of its run. A purge covers
// only the requests from before its mark. So the mark waits until every call that may have read the subject is past its deadline.

// longestOtherCall bounds the calls that the limits of queries do not: those by a trigger, or at a public address.
const longestOtherCall = 5 * time.Minute

// actionWaits has, by hash, the monotonic time at which the purge of a subject was first due. No member had its documents from then on.
// A restart only makes the wait longer.
type actionWaits struct{ since sync.Map }

func (w *actionWaits) forget(hashes []string) {
	for _, hash := range hashes {
		w.since.Delete(hash)
	}
}

// removeDerivedAndAwaitActions runs removeDerived, and restricts an erasure to the subjects that no action may still have. It adds the
// others to held. waitsFor is empty if the purge can go on.
func (p regionPurger) removeDerivedAndAwaitActions(ctx context.Context, e fabric.Erasure, held map[string]string) (_ fabric.Erasure, waitsFor string, err error) {
	inActions, err := p.heldByActions(ctx, e) // comes first, so that the last removal follows the end of the calls
	if err != nil {
		return e, "", err
	}
	if waitsFor, err = p.removeDerived(ctx, e); waitsFor != "" || err != nil {
		return e, waitsFor, err
	}
	maps.Copy(held, inActions)
	first := e.Subjects[0]
	if e.Subjects = slices.DeleteFunc(slices.Clone(e.Subjects), func(hash string) bool { return inActions[hash] != "" }); len(e.Subjects) == 0 {
		waitsFor = inActions[first]
	}
	return e, waitsFor, nil
}

// heldByActions returns the erased subjects whose data a running action may still have, each with the text for its receipt.
func (p regionPurger) heldByActions(ctx context.Context, e fabric.Erasure) (map[string]string, error) {
	unmarked, err := inView(p.fabric, e.Unmarked)
	erasedAt, erasedErr := subject.ErasedAt(p.fabric, unmarked.Subjects)
	if err = cmp.Or(err, erasedErr); err != nil || len(erasedAt) == 0 {
		return nil, err
	}
	h := p.parent.region
	parent := h.parent.resolve()
	if parent == nil {
		return nil, errNoParent
	}
	limits := h.node.cfg.Limits.Query
	name, longest, err := longestRequestingAction(ctx, parent.fabric, max(limits.Time, limits.TimeMost))
	if err != nil || name == "" {
		return nil, err
	}
	held, now := map[string]string{}, p.files.clock.Monotonic()
	for hash := range erasedAt {
		if since, _ := p.actions.since.LoadOrStore(hash, now); now-since.(time.Duration) <= longest {
			held[hash] = fmt.Sprintf("function %s: a call of this action may have read the data subject, and can still put that into a request: "+
				"the purge waits for %s, the longest that a call may run (limits.query.time-most)", name, longest)
		}
	}
	return held, nil
}

// longestRequestingAction returns the action that may queue requests and can run longest, or "". It includes replaced versions, whose calls go on.
func longestRequestingAction(ctx context.Context, parent *fabric.Fabric, longestQuery time.Duration) (name string, longest time.Duration, _ error) {
	all, err := function.All(parent)
	if err != nil {
		return "", 0, err
	}
	for i := range all {
		versions, err := function.History(parent, all[i].Name)
		if err != nil {
			return "", 0, err
		}
		for j := range versions {
			fn, limit := &versions[j], longestQuery
			if fn.Public || fn.Stream != "" {
				limit = max(limit, longestOtherCall)
			}
			if limit > longest && mayQueueRequests(ctx, parent, fn) {
				name, longest = fn.Name, limit
			}
		}
	}
	return name, longest, nil
}

// requestMember matches the ways in which code names the member request: after a dot, in quotes, and in a destructuring.
var requestMember = regexp.MustCompile("[.'\"`]\\s*request\\b|[{,]\\s*request\\s*[,}:=]")

// mayQueueRequests spares the actions that only fetch. It is true where it cannot read all the code.
func mayQueueRequests(ctx context.Context, parent *fabric.Fabric, fn *function.Function) bool {
	if !fn.Action || len(fn.Hosts) == 0 {
		return false
	}
	code, err := fn.Code(ctx, parent)
	return err != nil || fn.Language == function.WebAssembly || len(fn.Modules) > 0 || requestMember.MatchString(code.Source)
}
