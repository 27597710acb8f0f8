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

// fakeFabric is one location's view of a fabric, for tests of the membership protocols. Each protocol is a state machine that
// returns effects, which the fake applies immediately.
type fakeFabric struct {
	self       clock.Origin
	members    member.Table
	time       clock.Time
	up         []string
	lagging    []string // successive results of LaggingMember
	writesErr  error
	admissions map[string]Admission
}

func (p *fakeFabric) ID() string                                  { return "f" }
func (p *fakeFabric) Title() string                               { return "shop" }
func (p *fakeFabric) Members() (clock.Origin, member.Table)       { return p.self, p.members }
func (p *fakeFabric) Address(m member.Member) string              { return "at " + m.Name }
func (p *fakeFabric) StoredAdmission(n string) (Admission, error) { return p.admissions[n], nil }
func (p *fakeFabric) Up(name string) bool                         { return slices.Contains(p.up, name) }
func (p *fakeFabric) End() clock.Time                             { return p.time }
func (p *fakeFabric) WritesRefused() error                        { return p.writesErr }

func (p *fakeFabric) LaggingMember() string {
	next := p.lagging[0]
	p.lagging = p.lagging[1:]
	return next
}

// newFakeFabric returns a fabric as the location self sees it. Its members are fra, which is the anchor (the membership coordinator), and others.
func newFakeFabric(t *testing.T, self string, others ...string) *fakeFabric {
	t.Helper()
	p := &fakeFabric{admissions: map[string]Admission{}}
	p.commit(t, member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "fra"})
	for i, name := range others {
		p.commit(t, member.Change{Kind: member.Join, Origin: clock.Origin(i + 2), Name: name})
	}
	m, _ := p.members.ByName(self)
	p.self = m.Origin
	return p
}

func (p *fakeFabric) commit(t *testing.T, c member.Change) {
	t.Helper()
	p.time++
	next, err := p.members.Apply(c, clock.Stamp{Time: p.time, Origin: p.members.Anchor()})
	if err != nil {
		t.Fatal(err)
	}
	p.members = next
}

// runProtocol drives a protocol to its end and returns a trace of its effects. Each Call or Sleep consumes one answer: an
// error, a reply body, or nil for an empty outcome.
func (p *fakeFabric) runProtocol(t *testing.T, next func(int64, Outcome) Effect, answers ...any) string {
	t.Helper()
	var trace []string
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
				trace = append(trace, e.Err.Error())
			}
			return strings.Join(trace, "; ")
		case Call:
			trace = append(trace, e.Method+" "+e.Address)
			last = reply()
		case Sleep:
			trace = append(trace, "sleep")
			last = reply()
		case Append:
			trace = append(trace, fmt.Sprintf("%s %s", e.Change.Kind, e.Change.Origin))
			if last.Err = p.members.Check(e.Change, p.self); last.Err == nil {
				p.commit(t, e.Change)
			}
		case SaveAdmission:
			p.admissions[e.Name] = e.Admission
		case Gate:
			trace = append(trace, strings.ToLower(fmt.Sprintf("gate%+v", e)))
		default:
			trace = append(trace, strings.TrimPrefix(fmt.Sprintf("%T", e), "cluster."))
		}
	}
	t.Fatalf("the protocol did not finish: %v", trace)
	return ""
}

var errLost = errors.New("lost")

func TestJoin(t *testing.T) {
	t.Parallel()
	redirect := JoinReply{Anchor: "fra", Address: "at fra"}
	admitted := JoinReply{Origin: 7}
	refusal := &mesh.CallError{Code: CodeRefused, Message: "no"}
	for _, c := range []struct {
		name        string
		answers     []any
		want        string
		waitReports int
	}{
		{"through the anchor", []any{admitted}, "join a", 0},
		{"led to it", []any{redirect, admitted}, "join a; join at fra", 0},
		{"led about", []any{redirect, redirect, nil, admitted}, "join a; join at fra; sleep; join b", 1},
		{"answers are lost", []any{errLost, nil, errLost, nil, errLost, nil, admitted}, "join a; sleep; join b; sleep; join a; sleep; join b", 1},
		{"told again after 5 s", []any{errLost, nil, errLost, nil, errLost, nil, errLost, nil, admitted}, "join a; sleep; join b; sleep; join a; sleep; join b; sleep; join a", 2},
		{"refused", []any{redirect, refusal}, "join a; join at fra; joining f through a: " + refusal.Error(), 0},
		{"ended", []any{errLost, errLost}, "join a; sleep; joining f through a: lost", 1},
	} {
		waitReports := 0
		j := Join{Request: JoinRequest{Fabric: "f"}, Targets: func() []string { return []string{"a", "b"} }, Waits: func(string, error) { waitReports++ }}
		if got := (&fakeFabric{}).runProtocol(t, j.Next, c.answers...); got != c.want || waitReports != c.waitReports {
			t.Errorf("%s: %s, %d reports of waiting; want %s, %d", c.name, got, waitReports, c.want, c.waitReports)
		}
	}
}

// TestAdmit checks how the anchor answers join requests, and which origin (replica id) it assigns. A requester is listed if it
// is on the fabric's list of locations. founding means that the fabric may have been created concurrently elsewhere, so other
// anchors may be admitting members too.
func TestAdmit(t *testing.T) {
	t.Parallel()
	p := newFakeFabric(t, "fra", "syd")
	admit := func(r JoinRequest, founding bool) (string, JoinReply) {
		r.Fabric = "f"
		a := Admit{Fabric: p, Request: r, Listed: r.Name != "off", Reply: JoinReply{Founding: founding}}
		return p.runProtocol(t, a.Next), a.Reply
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
		if got, reply := admit(c.request, c.founding); !strings.Contains(got, c.want) || reply.Origin != c.origin {
			t.Errorf("%s: %s, %+v; want %s, %s", c.name, got, reply, c.want, c.origin)
		}
	}
	for feature, want := range map[uint32]string{36: "upgrade it to 0.5.0", 37: "join 0000000b; Flush"} {
		alone := newFakeFabric(t, "fra")
		a := Admit{Fabric: alone, Request: JoinRequest{Fabric: "f", Name: "old", Origin: 11, Feature: feature}, Listed: true, Floor: 37}
		if got := alone.runProtocol(t, a.Next); !strings.Contains(got, want) {
			t.Errorf("feature level %d: %s; want %s", feature, got, want)
		}
	}
	p.self = 10
	if got, reply := admit(JoinRequest{Name: "nyc"}, false); got != "" || reply.Origin != 0 || reply.Address != "at fra" {
		t.Errorf("a request to a member that is not the anchor: %s, %+v", got, reply)
	}
}

func TestRegionAdmitsNoUnlistedFormerMember(t *testing.T) {
	t.Parallel()
	p := newFakeFabric(t, "fra", "syd")
	for _, want := range []string{"evict 00000002; ", ""} { // it is still a member, and then a former one
		a := Admit{Fabric: p, Request: JoinRequest{Fabric: "f", Name: "syd", Nonce: "1", Replaces: 2}, Region: true}
		if got := p.runProtocol(t, a.Next); !strings.HasPrefix(got, want) || !strings.Contains(got, "no longer on the list") {
			t.Errorf("got %s, want %sa refusal", got, want)
		}
	}
}

func TestReplaceEndsWhenBothListsOmitTheLocation(t *testing.T) {
	t.Parallel()
	p, reads := newFakeFabric(t, "syd", "syd"), 0
	r := Replace{Fabric: p, Reason: replication.Evicted, Listed: func() bool { reads++; return reads < 3 }, Join: func() *Join {
		return &Join{Targets: func() []string { return []string{"a"} }, Waits: func(string, error) {}}
	}}
	unlisted := &mesh.CallError{Code: CodeUnlisted}
	const want = "Salvage; Retire; Empty; join a; sleep; join a; sleep; join a; Drop" // a lost reply may have admitted it
	if got := p.runProtocol(t, r.Next, unlisted, nil, errLost, nil, unlisted); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestRefusedRejoinEvictsNobody(t *testing.T) {
	t.Parallel()
	p := newFakeFabric(t, "fra", "syd")
	a := Admit{Fabric: p, Request: JoinRequest{Name: "syd", Nonce: "1", Replaces: 2, Feature: 36}, Listed: true, Floor: 37}
	if got := p.runProtocol(t, a.Next); strings.Contains(got, "evict") || !strings.Contains(got, "upgrade it to 0.5.0") {
		t.Errorf("got %s, want only a refusal", got)
	}
}

func TestMoveAnchor(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, self, to string
		force          bool
		answers        []any
		want           string
	}{
		{"by the anchor", "fra", "syd", false, nil, "anchor 00000002"},
		{"through the anchor", "syd", "syd", false, []any{Stamp{Time: 9, Origin: 1}}, "anchor at fra; Await"},
		{"it is the anchor", "syd", "fra", false, nil, ""},
		{"the anchor is silent", "syd", "syd", false, []any{errLost}, "anchor at fra; the fabric's anchor fra, which decides on its members, cannot be reached"},
		{"and is gone for good", "syd", "syd", true, []any{errLost}, "anchor at fra; anchor 00000002"},
		{"it cannot commit", "syd", "syd", true, []any{refuse(CodeRefused, "disk full").Err}, "anchor at fra; anchor 00000002"},
		{"it has evicted the successor", "syd", "syd", true, []any{refuse(CodeNoMember, "syd is out").Err}, "syd is out"},
		{"its reply is unreadable", "syd", "syd", true, []any{"text"}, "answer of the anchor"},
		{"for another", "syd", "tok", true, nil, "ask tok for it, not syd"},
		{"no member", "fra", "nyc", false, nil, `"nyc" is not a member`},
	} {
		p := newFakeFabric(t, c.self, "syd", "tok")
		a := MoveAnchor{Fabric: p, Request: AnchorRequest{Fabric: "f", Location: c.to}, Force: c.force}
		if got := p.runProtocol(t, a.Next, c.answers...); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: %s; want %s", c.name, got, c.want)
		}
	}
}

func TestOnlyAWorkingAnchorPreventsATakeover(t *testing.T) {
	t.Parallel()
	p := newFakeFabric(t, "fra", "syd")
	p.commit(t, member.Change{Kind: member.Evict, Origin: 2})
	for _, c := range []struct {
		successor string
		writesErr error
		lost      bool
	}{{"syd", nil, false}, {"syd", errLost, true}, {"tok", nil, true}} {
		p.writesErr = c.writesErr
		a := PassAnchor{Fabric: p, Request: AnchorRequest{Fabric: "f", Location: c.successor}}
		if done, _ := a.Next(0, Outcome{}).(Done); done.Err == nil || isAnchorLost(done.Err) != c.lost {
			t.Errorf("%+v: the anchor answers %v", c, done.Err)
		}
	}
}

// TestPassAnchorLate asks a location to hand over the anchor role before it has learned that it holds the role. It must wait,
// because in its stale view the successor still appears to be the anchor.
func TestPassAnchorLate(t *testing.T) {
	t.Parallel()
	p := newFakeFabric(t, "syd", "syd", "tok")
	a := PassAnchor{Fabric: p, Request: AnchorRequest{Fabric: "f", Location: "fra", Epoch: 1}}
	if e, ok := a.Next(0, Outcome{}).(Sleep); !ok {
		t.Fatalf("%+v; want it to wait", e)
	}
	p.commit(t, member.Change{Kind: member.Anchor, Origin: 2, Epoch: 1})
	if got := p.runProtocol(t, a.Next); got != "anchor 00000001" || p.members.Anchor() != 1 {
		t.Errorf("%s; want the anchor to be passed on", got)
	}
}

// A leaving location closes its write gate, waits until the others have its log, and asks the anchor to evict it.
func TestLeave(t *testing.T) {
	t.Parallel()
	const closed, opened, final = "gate{open:false final:false}", "gate{open:true final:false}", "gate{open:false final:true}"
	for _, c := range []struct {
		name, self string
		up         []string
		stays      bool
		lagging    []string
		answers    []any
		want       string
	}{
		{"when the others have all", "syd", nil, false, []string{"tok", ""}, nil, closed + "; Flush; sleep; " + final + "; evict at fra"},
		{"the anchor hands over", "fra", []string{"tok"}, false, []string{""}, nil, "anchor 00000003; " + closed + "; Flush; " + final + "; evict at tok"},
		{"nobody takes over", "fra", nil, false, nil, nil, opened + `; mesh: call refused (refused): this location is the anchor of fabric "shop", and no other member is up to take over`},
		{"it stays after all", "syd", nil, true, []string{""}, nil, closed + "; Flush; " + opened},
		{"one is behind for too long", "syd", nil, false, []string{"tok"}, []any{errLost}, closed + "; Flush; sleep; mesh: call refused (late): location tok has not acknowledged all of " +
			"what was committed here: it is behind or cut off; evict it first, or ask another member to evict this location"},
	} {
		p := newFakeFabric(t, c.self, "syd", "tok")
		p.up, p.lagging = c.up, c.lagging
		l := Leave{Fabric: p, Location: c.self, Cancelled: func() bool { return c.stays }}
		if got := p.runProtocol(t, l.Next, c.answers...); got != c.want {
			t.Errorf("%s:\n%s; want\n%s", c.name, got, c.want)
		}
	}
}

// TestReplace checks what a location does when its copy of a fabric is no longer valid: it saves its unreplicated writes
// (Salvage), and then joins again, drops the fabric or stops. Retire gives up its identity in the fabric, Empty deletes its
// local data, and Out stops the location.
func TestReplace(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, self     string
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
		p := newFakeFabric(t, c.self, "syd")
		r := Replace{Fabric: p, Reason: c.reason, Planet: c.planet, Listed: func() bool { return c.listed },
			Join: func() *Join { return &Join{Targets: func() []string { return []string{"a"} }} }}
		if got := p.runProtocol(t, r.Next, JoinReply{Origin: 7}); got != c.want {
			t.Errorf("%s: %s; want %s", c.name, got, c.want)
		}
	}
}
