package settest

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/mesh"
)

// lostReplySeams makes the first member that gets a request for a region run it and lose the reply.
type lostReplySeams struct {
	joinSeams
	armed  atomic.Bool
	member atomic.Pointer[string]
}

func (s *lostReplySeams) WrapCalls(location string, handler mesh.CallHandler) mesh.CallHandler {
	return func(ctx context.Context, from, method string, body []byte) ([]byte, error) {
		if method == cluster.MethodJoin && s.refusesJoins.Load() {
			return nil, errors.New("the call is lost")
		}
		reply, err := handler(ctx, from, method, body)
		if method == "region" && strings.Contains(string(body), "in-doubt") && s.armed.Load() {
			if s.member.CompareAndSwap(nil, &location); *s.member.Load() == location {
				return nil, errors.New("the reply is lost")
			}
		}
		return reply, err
	}
}

// A key that set b has sent to a member stays with that member when the location leaves the region, and set a routes the repeat.
func TestKeysReturnToTheFirstSet(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, seams := newOperated(t, nil), new(lostReplySeams)
		p.Fixture.Seams = seams
		p.Add("fra/a1", "tok/a1", "syd/a1", "syd/b1")
		p.Call("fra/a1", "_system", `POST /regions {"name": "eu", "locations": ["fra", "tok"], "outside": "forward"}`)
		p.Call("fra/a1", "_system", `POST /collection {"name": "people", "placement": {"by": "region"}}`)
		p.setFree("a", 50<<30)
		p.awaitReply("syd/a1", "GET /sets", "53687091200", "96636764160")
		seams.refusesJoins.Store(true) // so that set b forwards the request
		_, _ = p.Try("fra/a1", "_system", `PATCH /regions/eu {"locations": ["fra", "tok", "syd"]}`, "Selvedge-Deadline: 1s")
		p.Eventually(func() error {
			if p.SetOf("syd", "_system.eu") != "b" {
				return errors.New("the region is not assigned to set b")
			}
			return nil
		})
		const request = `POST /document/people {"region": "eu", "name": "in-doubt"}`
		seams.armed.Store(true)
		p.Eventually(func() error {
			if reply, err := p.Try("syd/b1", "_system", request, "Idempotency-Key: k"); seams.member.Load() == nil {
				return errors.Join(errors.New(reply.String()), err)
			}
			return nil
		})
		seams.refusesJoins.Store(false)
		p.awaitReply("fra/a1", `PATCH /regions/eu {"locations": ["fra", "tok"]}`)
		p.awaitReply("syd/a1", "GET /regions/eu", "!syd")

		defer p.Cut(*seams.member.Load()+"/", "syd/")()
		refuseRepeat(p.Planet, "syd/a1", "_system", request, "k", "went to "+*seams.member.Load())
	})
}
