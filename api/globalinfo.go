package api

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/slicing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// SliceInfo describes a part of a global subscription, which one location handles at a time.
type SliceInfo struct {
	Name    string
	Home    string // the location that handles it
	Backlog int64  // messages that are not acknowledged, as far as is known here
	Waits   string // why nobody can handle it now; empty when nothing stands in the way

	Counts flow.Counts // of a pipeline
	State  int         // bytes that a pipeline keeps, such as its open windows

	Watermark int64 // of a pipeline after its last stored step, in Unix milliseconds; 0 when it has none
}

// withGlobal adds the global subscriptions to those of this location.
func (s globalVerbs) withGlobal(c *Call, v *fabric.View, in *fabric.Collection, only string, list []SubscriptionInfo) ([]SubscriptionInfo, error) {
	at := &storedStream{fabric: c.Fabric, core: c.Fabric.Core(), name: in.Name, id: in.ID()}
	err := eachGlobal(at, func(g *global, name string) error {
		if only != "" && name != only || g.spec.Pipeline != "" && !readsWorker(c, g.spec.Pipeline) {
			return nil
		}
		one, err := s.describeGlobal(c, v, in, g)
		one.Name = name
		list = append(list, one)
		return err
	})
	slices.SortFunc(list, func(a, b SubscriptionInfo) int { return cmp.Compare(a.Name, b.Name) })
	return list, err
}

func (s globalVerbs) describeGlobal(c *Call, v *fabric.View, in *fabric.Collection, g *global) (SubscriptionInfo, error) {
	out := SubscriptionInfo{SubscriptionSpec: g.spec}
	missed, err := fabric.Skipped(v, in, g.id)
	if err != nil {
		return out, err
	}
	out.Skipped = int64(missed)
	state, err := s.service.planet.MeshState(c.Tenant, c.FabricName)
	if err != nil {
		return out, err
	}
	all := g.all()
	_, members := fabric.Standing(g.at.fabric)
	backlog, err := g.backlog(v, in, all)
	if err != nil {
		return out, err
	}
	for i, one := range all {
		key := fabric.SliceKey(g.id, one.Name)
		term, doc, err := termOf(v, key)
		if err != nil {
			return out, err
		}
		home, err := fabric.HomeOf(g.at.core, fabric.SlicesCollection, key)
		if err != nil {
			return out, err
		}
		out.Backlog += backlog[i]
		out.Consumers += s.service.streams.Consumers(g.named(c, one.Name))
		if term == "" && backlog[i] == 0 {
			continue // nobody has needed it yet
		}
		info := SliceInfo{Name: one.Name, Home: state.Names[home], Backlog: backlog[i]}
		if one.Origin != 0 {
			info.Name = state.Names[one.Origin]
		}
		holder, _ := members.ByOrigin(home)
		info.Waits = waitsFor(&state, &holder)
		if g.spec.Pipeline != "" {
			kept, err := fabric.StateIn(doc)
			if err != nil {
				return out, err
			}
			_, state, err := readTails(kept)
			if err != nil {
				return out, err
			}
			info.Counts, info.State, info.Watermark = flow.CountsIn(state), len(state), flow.WatermarkIn(state)
		}
		out.Slices = append(out.Slices, info)
	}
	return out, nil
}

// waitsFor says why the home of a slice cannot hand it over.
func waitsFor(state *MeshState, home *member.Member) string {
	name := state.Names[home.Origin]
	i := slices.IndexFunc(state.Locations, func(l Location) bool { return l.Name == home.Name && l.Incarnation == home.Incarnation })
	switch {
	case i < 0:
		return fmt.Sprintf("%s has left the fabric, and its heir is not named yet", name)
	case state.Locations[i].Local || state.Locations[i].State == "up":
		return ""
	case state.Locations[i].State == "evicting":
		return fmt.Sprintf("%s is being evicted: another location continues when that is complete", name)
	}
	return fmt.Sprintf("%s is unreachable from here: check the location and its links; the slice continues when it is reachable again", name)
}

// backlog counts the messages of each slice that are not done.
func (g *global) backlog(v *fabric.View, in *fabric.Collection, all []slicing.Slice) ([]int64, error) {
	out, reached := make([]int64, len(all)), make([]fabric.Reached, len(all))
	for i, one := range all {
		_, doc, err := termOf(v, fabric.SliceKey(g.id, one.Name))
		if err != nil {
			return nil, err
		}
		found := false
		if reached[i], found, err = fabric.ReachedIn(doc, "reached"); err != nil {
			return nil, err
		}
		if !found {
			reached[i] = g.start
		}
	}
	open := map[uint64]bool{} // numbers of batches with messages that are not done
	err := fabric.EachStamp(v, in, func(s clock.Stamp, number uint64) bool {
		for i := range all {
			if (all[i].Origin == 0 || all[i].Origin == s.Origin) && !reached[i].HasAll(s) {
				open[number] = true
				break
			}
		}
		return len(open) < countedBatches
	})
	if err != nil || len(open) == 0 {
		return out, err
	}
	from, last := uint64(1<<64-1), uint64(0)
	for number := range open {
		from, last = min(from, number), max(last, number)
	}
	err = v.Batches(in, from, func(b fabric.Batch) bool {
		if !open[b.Number] {
			return b.Number <= last
		}
		r, m := codec.ReadMessages(b.Data), codec.Message{}
		for index := b.First; r.Next(&m); index++ {
			if i := slices.IndexFunc(all, func(s slicing.Slice) bool { return s.Holds(b.Stamp.Origin, m.Key) }); i >= 0 {
				if done, _ := reached[i].Has(b.Stamp, index); !done {
					out[i]++
				}
			}
		}
		return true
	})
	return out, err
}
