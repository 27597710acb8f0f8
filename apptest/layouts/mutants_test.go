package layouts

import (
	"bytes"
	"context"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// mutant is a mistake in how a member serves the calls of other locations to its regions.
type mutant struct {
	name, area string
	method     string // of the calls that it affects
	serve      func(call regioncall.Request, correctly func() ([]byte, error)) ([]byte, error)
}

func allMutants() []mutant {
	type handler = func() ([]byte, error)
	return []mutant{
		{"the part of a query loses its rows", "queries", "query", func(call regioncall.Request, correctly handler) ([]byte, error) {
			reply, err := correctly()
			if page, seen, refusal := regioncall.DecodeReplySeen(reply); err == nil && refusal == nil {
				head, _, _ := bytes.Cut(page, []byte("\n"))
				reply = call.EncodeReplySeen(append(head, "\n[]"...), seen, nil)
			}
			return reply, err
		}},
		{"a forwarded write runs twice", "transactions", "command", func(call regioncall.Request, correctly handler) ([]byte, error) {
			reply, err := correctly()
			_, _ = correctly() // the caller gets the first reply, so only later reads can tell
			return reply, err
		}},
		{"a member refuses what its policy allows", "queries", "query", func(call regioncall.Request, _ handler) ([]byte, error) {
			return regioncall.EncodeReply(nil, errcode.Fail(errcode.OutsideRegion, "region %s lets nothing leave its locations", call.Region)), nil
		}},
	}
}

// seams implements node.Seams.
type seams struct{ planted atomic.Pointer[mutant] }

func (*seams) DropsFrame(_, _, _ string) bool                        { return false }
func (*seams) WrapNet(_ string, network env.Net) env.Net             { return network }
func (*seams) WrapTransport(t dispatch.Transport) dispatch.Transport { return t }

func (s *seams) WrapCalls(_ string, handler mesh.CallHandler) mesh.CallHandler {
	return func(ctx context.Context, from, method string, body []byte) ([]byte, error) {
		if m := s.planted.Load(); m != nil && method == "region" {
			if call, err := regioncall.Decode(body); err == nil && call.Method == m.method {
				return m.serve(call, func() ([]byte, error) { return handler(ctx, from, method, body) })
			}
		}
		return handler(ctx, from, method, body)
	}
}

func TestMutantsAreCaught(t *testing.T) {
	t.Parallel()
	for _, m := range allMutants() {
		t.Run(m.name, func(t *testing.T) { testnet.Run(t, m.checkCaught) })
	}
}

func (m mutant) checkCaught(t *testing.T) {
	const maxSeeds = 40
	seams := new(seams)
	plain, sites := startSitesWith(t, seams, 1, selectLayouts(t, "forward"), nil)
	for seed := 1; seed <= maxSeeds; seed++ {
		p := generate(seed, selectAreas(t, m.area))
		seams.planted.Store(&m)
		found := differences(p, plain, sites)
		if seams.planted.Store(nil); found == nil {
			continue
		}
		t.Logf("caught by seed %d, step %d (%s)", seed, found[0].index, found[0].step.name)
		for _, d := range differences(p, plain, sites) {
			t.Errorf("step %d differs without the mutant too: %s", d.index, d.detail)
		}
		return
	}
	t.Errorf("%d seeds have passed", maxSeeds)
}
