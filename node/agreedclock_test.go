package node

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

func TestAgreedClockFollowsOnlyAMajority(t *testing.T) {
	t.Parallel()
	const hour = int64(3_600_000)
	for name, c := range map[string]struct {
		peers []int64 // how far each is ahead
		want  int64
	}{
		"alone":             {nil, 0},
		"one against one":   {[]int64{hour}, 0},
		"one wrong peer":    {[]int64{0, -hour}, 0},
		"within the limit":  {[]int64{1500, 1500}, 0},
		"all differ":        {[]int64{hour, 2 * hour}, 0},
		"two against two":   {[]int64{0, hour, hour}, 0},
		"behind two others": {[]int64{hour, hour}, hour},
		"ahead of three":    {[]int64{-hour, -hour, -hour}, -hour},
	} {
		wall := &halves{us: 1_000_000}
		g := newGuard(wall, 2*time.Second, func() []*hosted { return nil })
		for i, offset := range c.peers {
			g.heard(string(rune('a'+i)), offset, 0)
		}
		if got := g.agreed.WallMs() - wall.WallMs(); got != c.want {
			t.Errorf("%s: the agreed clock is %d ms ahead, want %d", name, got, c.want)
		}
	}
}

func TestCorrectionOutlastsItsMajority(t *testing.T) {
	t.Parallel()
	const own, right, limit = 1_000_000, 5_000_000, 2000
	s := clockState{}.afterVote(own, map[string]int64{"fra": right, "tok": right}, limit)
	if s = s.afterVote(own, map[string]int64{"fra": right}, limit); !s.Corrected || s.Proven != right {
		t.Errorf("after the eviction of a peer: %+v", s)
	}
	if s = s.afterVote(right, map[string]int64{"fra": 2 * right}, limit); s.Corrected {
		t.Errorf("after the clock is set: %+v", s)
	}
}

func TestStoredProvenTimeBoundsDeletionsUntilTheDiskIsFull(t *testing.T) {
	t.Parallel()
	const provenMs, dayMs = 1_700_000_000_000, 86_400_000
	r := registry.New(memory.New(memory.Options{}))
	defer r.DB.Close()
	batch := r.DB.NewBatch()
	batch.Set([]byte("nt"), []byte("1700000000000"))
	if err := r.Apply(batch); err != nil {
		t.Fatal(err)
	}
	wall := &halves{us: 1_000_000}
	g := newGuard(env.Offset(wall, provenMs+dayMs-wall.WallMs()), 2*time.Second, func() []*hosted { return nil })
	g.resume(r.TimeAt(registry.ProvenKey))
	if got := g.agreed.deleteUpTo(dayMs); got != provenMs {
		t.Errorf("data is deleted up to %d, want %d", got, provenMs)
	}
	g.refuse(fabric.DiskGate, "the disk is full")
	g.check()
	if got := g.agreed.deleteUpTo(dayMs); got != provenMs+dayMs {
		t.Errorf("on a full disk, data is deleted up to %d, want %d", got, provenMs+dayMs)
	}
}

// The sample is the owner's reply to the follower call clock.
func TestClockReplyKeepsItsFormat(t *testing.T) {
	t.Parallel()
	const sample = `{"Confirmed":true,"Corrected":true,"Proven":1700000000000,"DiskFull":true,"Warning":"in doubt","StampsAhead":true}`
	wall := &halves{us: 1_000_000}
	g := newGuard(wall, 2*time.Second, func() []*hosted { return nil })
	g.agreed.state.Store(&clockState{Confirmed: true, Corrected: true, Proven: 1_700_000_000_000 - wall.Monotonic().Milliseconds(), DiskFull: true, Warning: "in doubt", StampsAhead: true})
	reply, err := g.agreed.forFollower(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := json.Marshal(reply); err != nil || string(got) != sample || callClock != "clock" {
		t.Errorf("the call %s replies %s, %v, want %s", callClock, got, err, sample)
	}
	var read clockState
	if err := json.Unmarshal([]byte(sample), &read); err != nil || read != reply {
		t.Errorf("the sample is read as %+v, %v, want %+v", read, err, reply)
	}
}
