package effect

import (
	"errors"
	"slices"
	"testing"
)

func TestSteps(t *testing.T) {
	t.Parallel()
	both, here := []string{"fra", "lon"}, Target{Member: "fra"}
	for name, c := range map[string]struct {
		Effect
		fates []Fate
		want  []Step
	}{
		"local message":  {Effect{Members: both}, []Fate{Copied}, []Step{Choose, Store, Commit, Release}},
		"open choice":    {Effect{Members: both, Shared: true, FromParent: true}, []Fate{Copied}, []Step{Choose, Store, AwaitStored, Commit, Release}},
		"follows":        {Effect{Members: both, Shared: true, FromParent: true, FollowsFromID: true}, []Fate{Uncopied}, []Step{Choose, Store, AwaitCause, Commit}},
		"from a region":  {Effect{Target: here, Members: both, Shared: true, FollowsFromID: true}, []Fate{Elsewhere}, []Step{AwaitStored, Commit}},
		"other member":   {Effect{Target: Target{Member: "lon"}, Members: both, Shared: true, FromParent: true, FollowsFromID: true}, []Fate{Copied}, []Step{AwaitStored, Commit, Release}},
		"sole member":    {Effect{Target: here, Members: both[:1], Shared: true, FromParent: true}, []Fate{Copied}, []Step{Commit, Release}},
		"former member":  {Effect{Target: Target{Member: "nyc"}, Members: both}, []Fate{Copied}, []Step{Choose, Store, Commit, Release}},
		"lost and again": {Effect{Target: here, Members: both}, []Fate{Lost, Copied}, []Step{Commit, Commit, Release}},
	} {
		c.Location = "fra"
		var got []Step
		err := Begin(c.Effect).Run(func(step Step) (r Reply, _ error) {
			if got, r.Member = append(got, step), "fra"; step == Commit {
				r.Fate, c.fates = c.fates[0], c.fates[1:]
			}
			return r, nil
		})
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, %v; want %v", name, got, err, c.want)
		}
	}
}

func TestFailedStepEndsTheAttempt(t *testing.T) {
	t.Parallel()
	m, failure := At(Confirm), errors.New("no answer")
	if err := m.Run(func(Step) (Reply, error) { return Reply{Fate: Copied}, failure }); err != failure || m.Step() != Confirm || m.Fate() != Uncopied {
		t.Errorf("step %d, fate %d, %v", m.Step(), m.Fate(), err)
	}
}

// The hashes are the published XXH64 values of "" and "a".
func TestShardIsFixed(t *testing.T) {
	t.Parallel()
	for id, hash := range map[string]uint64{"": 0xef46db3751d8e999, "a": 0xd24ec4f1a98c6e5b} {
		if got := Shard(id, 61); got != 1+int(hash%61) {
			t.Errorf("%q has the shard %d", id, got)
		}
	}
}
