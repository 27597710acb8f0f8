package http_test

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
)

// scriptedReports replaces what a location reports about the mesh by figures of the test, whose exact form in replies it can check.
type scriptedReports struct {
	api.Planet
	health atomic.Pointer[api.Health] // nil for the true one
	mu     sync.Mutex
	moved  []api.Delivery
	events []api.Event
}

// newReportingWorld has a second location, and scripted reports at the first.
func newReportingWorld(t *testing.T) (*world, *scriptedReports) {
	r := new(scriptedReports)
	w := newWorld(t, r.atFra())
	w.addSyd()
	w.planet.Pass(5 * time.Second) // until syd has reported on its links
	return w, r
}

func (r *scriptedReports) atFra() option {
	return only("fra", with(func(c *api.Config) { r.Planet, c.Planet = c.Planet, r }))
}

func (r *scriptedReports) setDelivered(moved ...api.Delivery) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.moved = moved
}

func (r *scriptedReports) Delivered(_, _ string) ([]api.Delivery, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.moved), nil
}

func (r *scriptedReports) happen(e api.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e.Number = uint64(len(r.events) + 1)
	r.events = append(r.events, e)
}

func (r *scriptedReports) Notable(since *uint64, limit int) []api.Event {
	r.mu.Lock()
	defer r.mu.Unlock()
	if since == nil {
		return slices.Clone(r.events[max(len(r.events)-limit, 0):])
	}
	later := r.events[min(int(*since), len(r.events)):]
	return slices.Clone(later[:min(limit, len(later))])
}

// LiveState gives the links the members of emulated ones.
func (r *scriptedReports) LiveState(tenant, name string) (api.MeshState, error) {
	state, err := r.Planet.LiveState(tenant, name)
	for i := range state.Links {
		live := &state.Links[i].Live
		live.Emulated, live.JitterMs, live.LossPercent = true, 2, 3
	}
	return state, err
}

// SelfState adds entries that wait.
func (r *scriptedReports) SelfState(tenant, name string) (api.SelfState, error) {
	state, err := r.Planet.SelfState(tenant, name)
	for origin, location := range state.Names {
		if location == "fra" {
			state.Waits = []api.Wait{{Origin: origin, Entry: 9, Reason: "dependency", Entries: 3}}
		}
	}
	return state, err
}

func (r *scriptedReports) History(tenant, span string) (api.History, error) {
	_, err := r.Planet.History(tenant, span)
	if tenant != "" {
		return api.History{StepMs: 10_000, At: []int64{1, 10_001}, Names: []string{"reads", "openStreams"}, Columns: [][]float64{{2, 3}, {math.NaN(), 5}}}, err
	}
	return api.History{StepMs: 10_000, At: []int64{1, 10_001}, Names: []string{"lagMs"}, Columns: [][]float64{{math.NaN(), 2.5}}}, err
}

func (r *scriptedReports) Health() api.Health {
	if h := r.health.Load(); h != nil {
		return *h
	}
	return r.Planet.Health()
}
