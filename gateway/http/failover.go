package http

import (
	"math"
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

func (q *request) setFailover() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	if given, _ := body.Get("afterMs"); given.IsNull() { // a misspelt member must not switch failover off
		f.fail("afterMs is missing: want the milliseconds of silence before an eviction, or 0 for off")
	}
	afterMs := f.integer("afterMs", 0, 0, math.MaxInt32)
	if f.err != nil {
		return f.err
	}
	warnings, err := q.server.service.SetFailover(q.ctx, &q.call, afterMs)
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, append(warningsMember(warnings), member("result", value.Bool(true)))...)
}

func (q *request) getFailover() error {
	scopes, err := q.server.service.Failover(q.ctx, &q.call)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, each(scopes, failoverValue))
}

func (q *request) setVoters() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	if given, _ := body.Get("locations"); given.IsNull() { // a misspelt member must not remove the voters
		f.fail("locations is missing: want the names of three or five locations, or an empty array for none")
	}
	names := f.texts("locations")
	if f.err != nil {
		return f.err
	}
	if err := q.server.service.SetVoters(q.ctx, &q.call, names); err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Bool(true))
}

func (q *request) listVoters() error {
	voters, err := q.server.service.Voters()
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, each(voters, func(v *api.Voter) value.Value { return value.Object(str("name", v.Name), str("state", v.State)) }))
}

// failoverSummary is the short form that GET /mesh has.
func failoverSummary(s *api.FailoverStatus) value.Value {
	return value.Object(member("afterMs", value.Int(s.AfterMs)), str("state", s.State), str("reason", s.Reason),
		member("absent", textArray(s.Absent())), str("blocked", s.Blocked))
}

func failoverValue(s *api.FailoverStatus) value.Value {
	members := each(s.Members, func(m *api.FailoverMember) value.Value {
		out := value.Object(str("name", m.Name), str("state", m.State), member("deputies", textArray(m.Deputies)))
		if m.State == api.MemberAway {
			out = out.With("silentMs", value.Int(m.SilentMs))
		}
		if m.RejoinAt != 0 {
			out = out.With("rejoinAt", value.String(isoTime(m.RejoinAt)))
		}
		return out
	})
	return failoverSummary(s).With("region", value.String(s.Region)).With("seenFrom", value.String(s.SeenFrom)).With("anchor", value.String(s.Anchor)).
		With("voters", textArray(s.Voters)).With("members", members)
}

// withFailover adds a form of the failover to the state of a mesh, unless it is off.
func withFailover(state value.Value, s *api.FailoverStatus, form func(*api.FailoverStatus) value.Value) value.Value {
	if s.State == "" || s.State == api.FailoverOff {
		return state
	}
	return state.With("failover", form(s))
}
