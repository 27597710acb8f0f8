package cluster

import (
	"encoding/json"
	"testing"

	"github.com/selvedge-db/selvedge/fabric/member"
)

// A deposed leader of the voters shows the record of an earlier run, which has since been withdrawn.
func TestStaleRecordIsNoBallot(t *testing.T) {
	t.Parallel()
	f := newFakeFabric(t, "fra", "lon", "syd")
	f.commit(t, f.members.SetFailover(60_000))
	f.commit(t, f.members.Arm())
	naming, _ := f.members.TowardsVoters(member.Voters{Nonce: 1}, true)
	f.commit(t, naming)
	d := Decide{Fabric: f, Change: member.Change{Kind: member.Verdict, Origin: 2}, Nonce: 7}
	answer := func(swap Swap) Effect {
		body, err := json.Marshal(SwapReply{Version: swap.Version + 1, Record: swap.Record})
		return d.Next(0, Outcome{Body: body, Err: err})
	}
	earlier := d.Next(0, Outcome{}).(Swap)
	earlier.Record.Nonce = 6
	second, asksAgain := answer(earlier).(Swap)
	if !asksAgain || second.Version != 1 {
		t.Fatalf("after a stale record it asks for %+v", second)
	}
	if commit, ok := answer(second).(Append); !ok || f.members.Check(commit.Change, f.self) != nil {
		t.Errorf("after its own record it commits %+v", commit)
	}
	if f.members.Check(d.Change, f.self) == nil {
		t.Error("a verdict without a ballot is accepted")
	}
}

func TestNewVotersAreAskedFromTheBeginning(t *testing.T) {
	t.Parallel()
	f := newFakeFabric(t, "fra", "lon", "syd")
	f.commit(t, f.members.SetFailover(60_000))
	name := func(group member.Voters) {
		f.commit(t, f.members.Arm())
		naming, _ := f.members.TowardsVoters(group, true)
		f.commit(t, naming)
	}
	earlier, later := member.Voters{Nonce: 1}, member.Voters{Nonce: 2}
	name(earlier)
	d := Decide{Fabric: f, Change: member.Change{Kind: member.Verdict, Origin: 2}, Nonce: 7}
	first := d.Next(0, Outcome{}).(Swap)
	disarming, _ := f.members.TowardsVoters(later, true)
	f.commit(t, disarming)
	name(later)
	body, err := json.Marshal(SwapReply{Version: 12, Record: Record{Term: first.Record.Term}})
	if second, ok := d.Next(0, Outcome{Body: body, Err: err}).(Swap); !ok || second.Voters != later || second.Version != 0 {
		t.Errorf("after the reply of the earlier voters it asks for %+v", second)
	}
}

func TestRecordKeepsItsFormat(t *testing.T) {
	t.Parallel()
	const sample = `{"term":{"time":"65536","origin":1},"leaving":[3],"endedBy":2,"nonce":7}`
	var r Record
	if err := json.Unmarshal([]byte(sample), &r); err != nil {
		t.Fatal(err)
	}
	if stored, err := json.Marshal(r); err != nil || string(stored) != sample {
		t.Errorf("the record is stored as %s: %v", stored, err)
	}
}
