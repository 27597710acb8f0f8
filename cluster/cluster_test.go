package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication"
)

// place is a location's fabric in a test: effects change it at once.
type place struct {
	self    clock.Origin
	members member.Table
	time    clock.Time
	up      []string
	lacking []string // answers of Lacking, one after another
	refused error
	known   map[string]Admission
}

func (p *place) ID() string                             { return "f" }
func (p *place) Title() string                          { return "shop" }
func (p *place) Members() (clock.Origin, member.Table)  { return p.self, p.members }
func (p *place) Address(m member.Member) string         { return "at " + m.Name }
func (p *place) Remembered(n string) (Admission, error) { return p.known[n], nil }
func (p *place) Up(name string) bool                    { return slices.Contains(p.up, name) }
func (p *place) End() clock.Time                        { return p.time }
func (p *place) WritesRefused() error                   { return p.refused }

func (p *place) LaggingMember() string {
	next := p.lacking[0]
	p.lacking = p.lacking[1:]
	return next
}

// newPlace gives a fabric of fra, the anchor, and others, as one of them sees it.
func newPlace(t *testing.T, self string, others ...string) *place {
	t.Helper()
	p := &place{known: map[string]Admission{}}
	p.commit(t, member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "fra"})
	for i, name := range others {
		p.commit(t, member.Change{Kind: member.Join, Origin: clock.Origin(i + 2), Name: name})
	}
	m, _ := p.members.ByName(self)
	p.self = m.Origin
	return p
}

func (p *place) commit(t *testing.T, c member.Change) {
	t.Helper()
	p.time++
	next, err := p.members.Apply(c, clock.Stamp{Time: p.time, Origin: p.members.Anchor()})
	if err != nil {
		t.Fatal(err)
	}
	p.members = next
}

// play runs a protocol with the answers of its calls and sleeps, nil for one that says nothing, and gives what it did.
func (p *place) play(t *testing.T, next func(int64, Outcome) Effect, answers ...any) string {
	t.Helper()
	var did []string
	var last Outcome
	reply := func() (o Outcome) {
		if len(answers) > 0 {
			switch a := answers[0].(type) {
			case error:
				o.Err = a
			case nil:
			default:
				o.Body, _ = json.Marshal(a)
			}
			answers = answers[1:]
		}
		return o
	}
	for now := int64(0); now < 20_000; now += 1000 {
		e := next(now, last)
		last = Outcome{}
		switch e := e.(type) {
		case Done:
			if e.Err != nil {
				did = append(did, e.Err.Error())
			}
			return strings.Join(did, "; ")
		case Call:
			did = append(did, e.Method+" "+e.Address)
			last = reply()
		case Sleep:
			did = append(did, "sleep")
			last = reply()
		case Append:
			did = append(did, fmt.Sprintf("%s %s", e.Change.Kind, e.Change.Origin))
			if last.Err = p.members.Check(e.Change, p.self); last.Err == nil {
				p.commit(t, e.Change)
			}
		case Remember:
			p.known[e.Name] = e.Admission
		case Gate:
			did = append(did, strings.ToLower(fmt.Sprintf("gate%+v", e)))
		default:
			did = append(did, strings.TrimPrefix(fmt.Sprintf("%T", e), "cluster."))
		}
	}
	t.Fatalf("no end: %v", did)
	return ""
}

var errLost = errors.New("lost")

func TestJoin(t *testing.T) {
	t.Parallel()
	led := JoinReply{Anchor: "fra", Address: "at fra"}
	in := JoinReply{Origin: 7}
	no := &mesh.CallError{Code: CodeRefused, Message: "no"}
	for _, c := range []struct {
		name    string
		answers []any
		want    string
		waits   int
	}{
		{"through the anchor", []any{in}, "join a", 0},
		{"led to it", []any{led, in}, "join a; join at fra", 0},
		{"led about", []any{led, led, nil, in}, "join a; join at fra; sleep; join b", 1},
		{"answers are lost", []any{errLost, nil, errLost, nil, errLost, nil, in}, "join a; sleep; join b; sleep; join a; sleep; join b", 1},
		{"told again after 5 s", []any{errLost, nil, errLost, nil, errLost, nil, errLost, nil, in}, "join a; sleep; join b; sleep; join a; sleep; join b; sleep; join a", 2},
		{"refused", []any{led, no}, "join a; join at fra; joining f through a: " + no.Error(), 0},
		{"ended", []any{errLost, errLost}, "join a; sleep; joining f through a: lost", 1},
	} {
		waits := 0
		j := Join{Request: JoinRequest{Fabric: "f"}, Targets: func() []string { return []string{"a", "b"} }, Waits: func(string, error) { waits++ }}
		if got := (&place{}).play(t, j.Next, c.answers...); got != c.want || waits != c.waits {
			t.Errorf("%s: %s, told %d times; want %s, %d", c.name, got, waits, c.want, c.waits)
		}
	}
}

func TestAdmit(t *testing.T) {
	t.Parallel()
	p := newPlace(t, "fra", "syd")
	ask := func(r JoinRequest, founding bool) (string, JoinReply) {
		r.Fabric = "f"
		a := Admit{Fabric: p, Request: r, Listed: r.Name != "off", Reply: JoinReply{Founding: founding}}
		return p.play(t, a.Next), a.Reply
	}
	for _, c := range []struct {
		name     string
		request  JoinRequest
		founding bool
		want     string
		origin   clock.Origin
	}{
		{"a new one", JoinRequest{Name: "tok", Nonce: "1"}, false, "join 00000003; Flush", 3},
		{"the answer was lost", JoinRequest{Name: "tok", Nonce: "1"}, false, "Flush", 3},
		{"another of that name", JoinRequest{Name: "tok", Nonce: "2"}, false, "is a member of f already", 0},
		{"it comes back", JoinRequest{Name: "tok", Nonce: "3", Replaces: 3}, false, "evict 00000003; join 00000004; Flush", 4},
		{"that answer was lost", JoinRequest{Name: "tok", Nonce: "3", Replaces: 3}, false, "Flush", 4},
		{"a copy of what it was", JoinRequest{Name: "tok", Nonce: "4", Replaces: 3}, false, "is a member of f already", 0},
		{"with an identity", JoinRequest{Name: "sao", Nonce: "5", Origin: 9}, true, "join 00000009; Flush", 9},
		{"with one that is taken, while others may let in too", JoinRequest{Name: "lon", Nonce: "6", Origin: 9}, true, "may have been created at other locations", 0},
		{"another anchor has let it in", JoinRequest{Name: "syd", Nonce: "8", Origin: 2}, false, "evict 00000002; join 0000000a; Flush", 10},
		{"not listed", JoinRequest{Name: "off", Nonce: "7"}, false, "is not on the list", 0},
	} {
		if got, reply := ask(c.request, c.founding); !strings.Contains(got, c.want) || reply.Origin != c.origin {
			t.Errorf("%s: %s, %+v; want %s, %s", c.name, got, reply, c.want, c.origin)
		}
	}
	for feature, want := range map[uint32]string{5: "upgrade that location first", 6: "join 0000000b; Flush"} {
		alone := newPlace(t, "fra")
		a := Admit{Fabric: alone, Request: JoinRequest{Fabric: "f", Name: "old", Origin: 11, Feature: feature}, Listed: true, Needs: 6}
		if got := alone.play(t, a.Next); !strings.Contains(got, want) {
			t.Errorf("of level %d: %s; want %s", feature, got, want)
		}
	}
	full := newPlace(t, "fra", "syd", "tok")
	for request, want := range map[JoinRequest]string{{Name: "tok", Replaces: 3}: "evict 00000003; join 00000004", {Name: "nyc"}: "upgrade that location first"} {
		a := Admit{Fabric: full, Request: request, Listed: true, Mesh: 3}
		if got := full.play(t, a.Next); !strings.Contains(got, want) {
			t.Errorf("%s in a full mesh: %s; want %s", request.Name, got, want)
		}
	}
	p.self = 10
	if got, reply := ask(JoinRequest{Name: "nyc"}, false); got != "" || reply.Origin != 0 || reply.Address != "at fra" {
		t.Errorf("asked at another: %s, %+v", got, reply)
	}
}

func TestMoveAnchor(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, here, to string
		force          bool
		answers        []any
		want           string
	}{
		{"by the anchor", "fra", "syd", false, nil, "anchor 00000002"},
		{"through the anchor", "syd", "syd", false, []any{Stamp{Time: 9, Origin: 1}}, "anchor at fra; Await"},
		{"it is the anchor", "syd", "fra", false, nil, ""},
		{"the anchor is silent", "syd", "syd", false, []any{errLost}, "anchor at fra; the fabric's anchor fra, which decides on its members, cannot be reached"},
		{"and is gone for good", "syd", "syd", true, []any{errLost}, "anchor at fra; anchor 00000002"},
		{"for another", "syd", "tok", true, nil, "ask tok for it, not syd"},
		{"no member", "fra", "nyc", false, nil, `"nyc" is not a member`},
	} {
		p := newPlace(t, c.here, "syd", "tok")
		a := MoveAnchor{Fabric: p, Request: AnchorRequest{Fabric: "f", Location: c.to}, Force: c.force}
		if got := p.play(t, a.Next, c.answers...); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: %s; want %s", c.name, got, c.want)
		}
	}
}

// TestPassAnchorLate asks a location to pass on what it does not know yet to have. Until it does, the location that is to follow seems to
// be the anchor already.
func TestPassAnchorLate(t *testing.T) {
	t.Parallel()
	p := newPlace(t, "syd", "syd", "tok")
	a := PassAnchor{Fabric: p, Request: AnchorRequest{Fabric: "f", Location: "fra", Epoch: 1}}
	if e, ok := a.Next(0, Outcome{}).(Sleep); !ok {
		t.Fatalf("%+v; want it to wait", e)
	}
	p.commit(t, member.Change{Kind: member.Anchor, Origin: 2, Epoch: 1})
	if got := p.play(t, a.Next); got != "anchor 00000001" || p.members.Anchor() != 1 {
		t.Errorf("%s; want the anchor to be passed on", got)
	}
}

func TestLeave(t *testing.T) {
	t.Parallel()
	const closed, opened, final = "gate{open:false final:false}", "gate{open:true final:false}", "gate{open:false final:true}"
	for _, c := range []struct {
		name, here string
		up         []string
		stays      bool
		lacking    []string
		answers    []any
		want       string
	}{
		{"when the others have all", "syd", nil, false, []string{"tok", ""}, nil, closed + "; Flush; sleep; " + final + "; evict at fra"},
		{"the anchor hands over", "fra", []string{"tok"}, false, []string{""}, nil, "anchor 00000003; " + closed + "; Flush; " + final + "; evict at tok"},
		{"nobody takes over", "fra", nil, false, nil, nil, opened + `; mesh: call refused (refused): this location decides on the members of fabric "shop", and no other one is up to take over`},
		{"it stays after all", "syd", nil, true, []string{""}, nil, closed + "; Flush; " + opened},
		{"one is behind for too long", "syd", nil, false, []string{"tok"}, []any{errLost}, closed + "; Flush; sleep; mesh: call refused (late): location tok has not reported all of " +
			"what was committed here: it is behind or cut off; evict it first, or evict this location at another"},
	} {
		p := newPlace(t, c.here, "syd", "tok")
		p.up, p.lacking = c.up, c.lacking
		l := Leave{Fabric: p, Location: c.here, Cancelled: func() bool { return c.stays }}
		if got := p.play(t, l.Next, c.answers...); got != c.want {
			t.Errorf("%s:\n%s; want\n%s", c.name, got, c.want)
		}
	}
}

func TestReplace(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, here     string
		reason         replication.Reason
		planet, listed bool
		want           string
	}{
		{"comes back", "syd", replication.Behind, false, true, "Salvage; Retire; Empty; join a"},
		{"was taken off the list", "syd", replication.Evicted, false, false, "Salvage; Drop"},
		{"was evicted from the planet", "syd", replication.Evicted, true, false, "Salvage; Retire; Out"},
		{"an old copy of the system fabric", "syd", replication.Behind, true, false, "Salvage; Retire; Empty; join a"},
		{"two processes", "syd", replication.TwoLive, true, false, "Salvage; " + errDuplicateProcess.Error()},
		{"an old copy of the anchor", "fra", replication.Behind, true, false, errIsAnchor.Error()},
	} {
		p := newPlace(t, c.here, "syd")
		r := Replace{Fabric: p, Reason: c.reason, Planet: c.planet, Listed: func() bool { return c.listed },
			Join: func() *Join { return &Join{Targets: func() []string { return []string{"a"} }} }}
		if got := p.play(t, r.Next, JoinReply{Origin: 7}); got != c.want {
			t.Errorf("%s: %s; want %s", c.name, got, c.want)
		}
	}
}
