package sets

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	web_ "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/node/machine/balance"
)

const (
	// imbalanceDelay is how long sets must differ before a scope moves.
	imbalanceDelay = 10 * time.Minute
	// cooldownAfterSetMove keeps a changing load from sending a scope back and forth.
	cooldownAfterSetMove = time.Hour
	// cooldownAfterFailure is how long a drain leaves a scope alone whose move has failed.
	cooldownAfterFailure = time.Minute
	// balancerWait is how long the balancer waits for a move. It follows a longer one by the reports.
	balancerWait = 2 * time.Second
)

// setBalancer moves scopes between sets, one at a time. It runs on the owner of the first set, and stores nothing.
type setBalancer struct {
	set       *Set
	delay     time.Duration
	imbalance balance.Imbalance
	triedAt   map[string]time.Duration // by ScopeKey; monotonic, like the next
	settledAt time.Duration            // from then on the measured loads include the last move
}

func newSetBalancer(s *Set) *setBalancer {
	return &setBalancer{set: s, delay: cmp.Or(s.cfg.ImbalanceDelay, imbalanceDelay), triedAt: map[string]time.Duration{}}
}

func ScopeKey(tenant, name string) string { return tenant + "/" + name }

func setMoveOf(m *balance.SetMove) web_.SetMove {
	tenant, name, _ := strings.Cut(m.ID, "/")
	return web_.SetMove{Tenant: tenant, Fabric: name, To: m.To}
}

// step starts at most one move, and reports whether that has ended well.
func (b *setBalancer) step(ctx context.Context, reports []*Report) (moved bool) {
	s := b.set
	now, settling := s.env.Clock.Monotonic(), min(2*s.cfg.LoadInterval, b.delay)
	if movingScope(reports) != "" {
		b.settledAt = now + settling
		return false
	}
	maps.DeleteFunc(b.triedAt, func(_ string, at time.Duration) bool { return now-at > cooldownAfterSetMove })
	sets := balanceInput(reports, func(r *Report, s *web_.SetScope) bool {
		at, tried := b.triedAt[ScopeKey(s.Tenant, s.Fabric)]
		return tried && (!r.Draining || s.MoveError != "" && now-at < cooldownAfterFailure)
	})
	var next *balance.SetMove
	next, b.imbalance = balance.NextMove(sets, b.imbalance, now, b.delay)
	if next == nil || next.Reason != balance.Drain && (!s.cfg.Balance || now < b.settledAt) {
		return false
	}
	s.log.Info("the balancer moves a fabric to another set", "fabric", next.ID, "from", next.From, "to", next.To, "reason", next.Reason.String())
	b.triedAt[next.ID], b.settledAt = now, now+settling
	ctx, cancel := context.WithTimeout(ctx, balancerWait)
	defer cancel()
	move := setMoveOf(next)
	return Admin{Set: func() *Set { return s }}.MoveTo(ctx, move.Tenant, move.Fabric, move.To, false) == nil // the source logs a failure
}

// movingScope names a scope that is being moved, or none. A move to a set that is down causes no load, and holds up no other.
func movingScope(reports []*Report) string {
	for _, r := range reports {
		for _, s := range r.Scopes {
			if s.MovesTo != "" && slices.ContainsFunc(reports, func(target *Report) bool { return target.Name == s.MovesTo && target.Up }) {
				return ScopeKey(s.Tenant, s.Fabric)
			}
		}
	}
	return ""
}

// balanceInput translates reports. isPostponed may be nil.
func balanceInput(reports []*Report, isPostponed func(*Report, *web_.SetScope) bool) (sets []balance.Set) {
	for _, r := range reports {
		set := balance.Set{Name: r.Name, Draining: r.Draining}
		if r.Up {
			set.FreeBytes, set.DiskBytes, set.Utilization, set.Cores = r.FreeBytes, r.DiskBytes, r.Busy, r.Cores
		}
		if r.SharesDisk {
			set.FreeBytes = set.DiskBytes
		}
		for i := range r.Scopes {
			s := &r.Scopes[i]
			id := ScopeKey(s.Tenant, s.Fabric)
			if s.Passive {
				set.Passive = append(set.Passive, id)
				continue
			}
			scope := balance.Scope{ID: id, Bytes: s.Bytes, Weight: r.Work[id],
				Movable: r.Up && s.Fabric != registry.SystemID && s.MovesTo == "" && !r.InUse[id] && (isPostponed == nil || !isPostponed(r, s))}
			if ref := registry.RefOf(s.Tenant, s.Fabric); ref.Region != "" {
				scope.Parent = ScopeKey(ref.Tenant, ref.Fabric)
			}
			set.Scopes = append(set.Scopes, scope)
		}
		sets = append(sets, set)
	}
	return sets
}

// Plan implements http.Sets.
func (a Admin) Plan(ctx context.Context) (moves []web_.PlannedMove, _ error) {
	reports := a.Set().monitor.poll(ctx, false)
	for _, r := range reports {
		if !r.Up {
			return nil, api.Fail(api.Refused, "set %s does not answer: start it before you rebalance", r.Name)
		}
	}
	if scope := movingScope(reports); scope != "" {
		return nil, api.Fail(api.Refused, "%s is moving: wait for that, or cancel it", scope)
	}
	for _, m := range balance.PlanSets(balanceInput(reports, nil)) {
		moves = append(moves, web_.PlannedMove{SetMove: setMoveOf(&m), From: m.From, Bytes: m.Bytes, Reason: m.Reason.String()})
	}
	return moves, nil
}
