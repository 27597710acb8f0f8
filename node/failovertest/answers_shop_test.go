package failovertest_test

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/value"
)

// answerShop is a fabric at all locations. Requests go to fra, which keeps its link to a location that is not its deputy.
type answerShop struct {
	*testplanet.Planet
	deputies []string
	other    string
	entry    string // the location or machine that gets the requests
	deaf     deafScopes
}

func answerNewShop(t *testing.T) *answerShop { return answerShopAt(t, "fra", "lon", "iad", "syd") }

func answerShopAt(t *testing.T, machines ...string) *answerShop {
	p := testplanet.New(t)
	s := &answerShop{Planet: p, entry: "fra"}
	p.Fixture.Seams = &s.deaf
	p.Configure = func(c *node.Config) { c.Functions.Networks = []string{"127.0.0.0/8"} }
	p.Add(machines...)
	p.Call("fra", "_system", `POST /database {"name": "shop", "options": {"dcList": "`+strings.Join(p.Locations(), ",")+`"}}`)
	p.Settle("_system", "shop")
	return s
}

func (s *answerShop) call(request string, headers ...string) value.Value {
	s.Helper()
	return s.Call(s.entry, "shop", request, headers...)
}

// answerNever is a duration of failover that no test reaches.
const answerNever = time.Hour

func (s *answerShop) switchOn(scope string) {
	s.Failover(answerNever, scope)
	self, members := s.Fabric("fra", scope).Membership()
	for _, m := range members.Remaining() {
		if members.DeputiesOf(self).Has(m.Origin) {
			s.deputies = append(s.deputies, m.Name)
		} else if m.Origin != self {
			s.other = m.Name
		}
	}
	if len(s.deputies) != 2 {
		s.Fatalf("the deputies are %v", s.deputies)
	}
}

// loseDeputies cuts the links to the deputies. If it does so silently, fra takes them for up at first, and so commits.
func (s *answerShop) loseDeputies(scope string, silently bool) (heal func()) {
	promises := s.Fabric("fra", scope).Promises()
	for _, name := range s.deputies {
		if silently {
			s.Network.Drop("fra", name)
		} else {
			s.Cut("fra", name)
		}
	}
	if s.entry != "fra" { // another machine runs the fabric, so only requests tell
		if !silently {
			s.Pass(5 * time.Second)
		}
		return func() {
			s.Network.HealAll()
			s.Eventually(func() error {
				_, err := s.Try(s.entry, scope, `POST /document/seats {}`)
				return err
			})
		}
	}
	if !silently {
		s.Await("fra notices the cut", func() bool { return promises.Outage().NoDeputy })
	}
	return func() {
		s.Network.HealAll()
		s.Eventually(func() error { return promises.AwaitDeputy(s.Ctx(), nil, false) })
		s.Await("fra notices the links", func() bool { return !promises.Outage().NoDeputy })
	}
}

// answerReply is the status, 200 for every success, and the body of a reply.
type answerReply struct {
	status int
	body   string
}

func (s *answerShop) ask(request string, headers ...string) answerReply {
	body, err := s.Try(s.entry, "shop", request, headers...)
	reply := answerReply{http.StatusOK, string(value.AppendJSON(nil, body))}
	if refusal, ok := errors.AsType[*testplanet.StatusError](err); ok {
		reply.status = refusal.Status
	} else if err != nil {
		reply = answerReply{0, err.Error()}
	}
	return reply
}

// isWithheld reports whether a reply leaves the outcome open. Bulk requests say so in the items of a success.
func (r answerReply) isWithheld() bool {
	return r.status == http.StatusServiceUnavailable || r.status == http.StatusGatewayTimeout || r.status == http.StatusOK && r.namesDeputy()
}

func (r answerReply) namesDeputy() bool { return strings.Contains(r.body, "no deputy") }

func (s *answerShop) want(r answerReply, status int, texts ...string) {
	s.Helper()
	if r.status != status || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(r.body, text) }) {
		s.Errorf("got %v, want %d with %q", r, status, texts)
	}
}

func (s *answerShop) deploy(name, options, code string) {
	s.Helper()
	s.call(fmt.Sprintf(`PUT /functions/%s {%s "code": %q}`, name, options, code))
}

func answerText(v value.Value, path ...string) string {
	for _, name := range path {
		v, _ = v.Get(name)
	}
	return v.Str()
}

const (
	answerSoon   = "Selvedge-Deadline: 1s"
	answerStrong = "Selvedge-Consistency: strong"
)
