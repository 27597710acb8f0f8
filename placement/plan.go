package placement

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/placement/cover"
)

// Limits of a request.
const (
	MaxPoints = 20_000 // places of users that are told apart
	MaxCities = 10_000 // to choose from
	MaxBudget = 300    // locations
)

// Place is where a location is or may be.
type Place = mesh.Place

// Users are at one place. Their number may be any measure of how much they count.
type Users struct {
	City      string
	Country   string
	Latitude  float64
	Longitude float64
	Count     float64
}

// place is where they are. It has no name, so that it is none of the measured places and equal to no city.
func (u Users) place() mesh.Place { return mesh.Place{Latitude: u.Latitude, Longitude: u.Longitude} }

// Request is what to plan.
type Request struct {
	Users  []Users
	Cities []Place       // to choose from
	Keep   []int         // those of Cities that have a location already, which stays
	Within time.Duration // the longest round trip that is good
	Budget int           // locations at most, with those to keep
}

// Location is a city that the plan has chosen.
type Location struct {
	Place
	Kept  bool
	Near  float64 // users within the limit to whom no other location is nearer
	Alone float64 // users within the limit of this location alone
}

// Far is users beyond the limit.
type Far struct {
	Users
	Nearest   string // the city of the nearest location
	RoundTrip time.Duration
}

// Plan is the answer to a request.
type Plan struct {
	Users     float64 // all of them
	Near      float64 // those within the limit
	Locations []Location
	Typical   time.Duration // the round trip of the user in the middle
	Slow      time.Duration // the round trip that 99 of 100 users do not exceed
	Far       []Far         // the slowest first
	Next      *Place        // where one more location would bring most users within the limit; nil where none would
	Gain      float64       // how many
}

// Step tells how far the work is; an error ends it.
type Step func(locations int, share float64) error

// Make plans.
func Make(r Request, step Step) (*Plan, error) {
	if err := r.check(); err != nil {
		return nil, err
	}
	w := newWorld(r)
	tell := func(chosen int, weight float64) error { return step(chosen, weight/w.total) }
	sets, err := w.within(mesh.Reach(r.Within), tell)
	if err != nil {
		return nil, err
	}
	choice, err := cover.Choose(cover.Problem{Weights: w.weights, Sets: sets, Keep: r.Keep, Most: r.Budget}, tell)
	if err != nil {
		return nil, err
	}
	for {
		near := newNearest(w, choice.Chosen)
		if err := near.approach(choice, tell); err != nil {
			return nil, err
		}
		if !choice.DropIdle() { // a location that moved may have taken over what only another one had
			return w.plan(r, choice, near), nil
		}
	}
}

// RequestError is a request that cannot be answered as it is.
type RequestError struct{ problem string }

func (e *RequestError) Error() string { return e.problem }

func (r Request) check() error {
	wrong := func(format string, args ...any) error { return &RequestError{fmt.Sprintf(format, args...)} }
	switch {
	case len(r.Cities) == 0 || len(r.Cities) > MaxCities:
		return wrong("%d cities to choose from: want 1 to %d", len(r.Cities), MaxCities)
	case r.Budget < 1 || r.Budget > MaxBudget:
		return wrong("a budget of %d locations: want 1 to %d", r.Budget, MaxBudget)
	case len(r.Keep) > r.Budget:
		return wrong("%d locations to keep with a budget of %d: want a budget of at least as many", len(r.Keep), r.Budget)
	case mesh.Reach(r.Within) < 0:
		return wrong("nobody is within %s of a location: the round trip is at least %s, even in the same city", r.Within, mesh.RoundTrip(Place{ID: "a"}, Place{ID: "b"}))
	}
	for _, u := range r.Users {
		if u.Count > 0 {
			return nil
		}
	}
	return wrong("there are no users at any place that is known")
}

// plan tells what a choice means.
func (w *world) plan(r Request, choice *cover.Choice, near *nearest) *Plan {
	p := &Plan{Users: w.total, Near: choice.Weight}
	for at, city := range choice.Chosen {
		l := Location{Place: r.Cities[city], Kept: at < len(r.Keep)}
		sole := choice.Sole(city)
		for point, weight := range w.weights {
			if sole.Has(point) {
				l.Alone += weight
			}
			if near.first[point] == int32(at) && choice.Sets[city].Has(point) {
				l.Near += weight
			}
		}
		p.Locations = append(p.Locations, l)
	}
	var trips []trip
	for point, u := range w.users {
		if len(choice.Chosen) == 0 {
			break
		}
		city := choice.Chosen[near.first[point]]
		t := mesh.RoundTrip(u.place(), r.Cities[city])
		trips = append(trips, trip{t, u.Count})
		if !choice.Sets[city].Has(point) {
			p.Far = append(p.Far, Far{Users: u, Nearest: r.Cities[city].City, RoundTrip: t})
		}
	}
	slices.SortStableFunc(p.Far, func(a, b Far) int { return cmp.Compare(b.RoundTrip, a.RoundTrip) })
	slices.SortFunc(trips, func(a, b trip) int { return cmp.Compare(a.time, b.time) })
	p.Typical, p.Slow = quantile(trips, w.total/2), quantile(trips, w.total*0.99)
	if city, gain := choice.Next(); city >= 0 {
		p.Next, p.Gain = &r.Cities[w.nearestLike(choice, city)], gain
	}
	return p
}

// trip is the round trip of some users.
type trip struct {
	time  time.Duration
	users float64
}

// quantile is the round trip of the user with that number, of trips in order.
func quantile(trips []trip, number float64) (t time.Duration) {
	for _, trip := range trips {
		if t = trip.time; number <= trip.users {
			break
		}
		number -= trip.users
	}
	return t
}
