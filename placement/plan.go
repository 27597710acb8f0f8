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
	MaxPoints = 20_000 // distinct places of users
	MaxCities = 10_000 // candidate cities
	MaxBudget = 300    // locations
)

// Place is where a location is or may be.
type Place = mesh.Place

// Users is a group of users at one place. Count may be any weight.
type Users struct {
	City      string
	Country   string
	Latitude  float64
	Longitude float64
	Count     float64
}

// place returns the position without a name, so that it matches no measured
// place and no city.
func (u Users) place() mesh.Place { return mesh.Place{Latitude: u.Latitude, Longitude: u.Longitude} }

// Request is what to plan.
type Request struct {
	Users  []Users
	Cities []Place       // the candidates
	Keep   []int         // indexes of Cities with an existing location that stays
	Within time.Duration // the longest acceptable round trip
	Budget int           // the maximum number of locations, including Keep
}

// Location is a city that the plan has chosen.
type Location struct {
	Place
	Kept          bool
	UsersWithin   float64 // users within the limit to whom no other location is nearer
	UsersOnlyHere float64 // users within the limit of only this location
}

// UnservedUsers is a group of users beyond the limit.
type UnservedUsers struct {
	Users
	Nearest   string // the city of the nearest location
	RoundTrip time.Duration
}

// Plan is the answer to a request.
type Plan struct {
	Users           float64 // all users
	UsersWithin     float64 // users within the limit
	Locations       []Location
	MedianRoundTrip time.Duration   // the median round trip
	P99RoundTrip    time.Duration   // the 99th percentile
	Unserved        []UnservedUsers // the slowest first
	Next            *Place          // the best city for one more location; nil if none would help
	Gain            float64         // the users that Next would add
}

// ProgressFunc receives progress. An error cancels the planning.
type ProgressFunc func(locations int, servedFraction float64) error

// Make computes a plan.
func Make(r Request, progress ProgressFunc) (*Plan, error) {
	if err := r.check(); err != nil {
		return nil, err
	}
	w := newWorld(r)
	report := func(chosen int, weight float64) error { return progress(chosen, weight/w.total) }
	sets, err := w.usersWithin(mesh.Reach(r.Within), report) // for each city, the user groups within the latency limit
	if err != nil {
		return nil, err
	}
	// This is a weighted maximum coverage problem. It ignores distances within the limit, so the loop below moves the chosen
	// locations closer to their users.
	choice, err := cover.Choose(cover.Problem{Weights: w.weights, Sets: sets, Keep: r.Keep, Budget: r.Budget}, report)
	if err != nil {
		return nil, err
	}
	for {
		nearestCities := newNearestIndex(w, choice.Chosen)
		if err := nearestCities.moveCloser(choice, report); err != nil {
			return nil, err
		}
		if !choice.DropRedundant() { // a moved location may have made another redundant
			return w.plan(r, choice, nearestCities), nil
		}
	}
}

// RequestError reports an invalid request.
type RequestError struct{ problem string }

func (e *RequestError) Error() string { return e.problem }

func (r Request) check() error {
	invalid := func(format string, args ...any) error { return &RequestError{fmt.Sprintf(format, args...)} }
	switch {
	case len(r.Cities) == 0 || len(r.Cities) > MaxCities:
		return invalid("%d cities to choose from: want 1 to %d", len(r.Cities), MaxCities)
	case r.Budget < 1 || r.Budget > MaxBudget:
		return invalid("a budget of %d locations: want 1 to %d", r.Budget, MaxBudget)
	case len(r.Keep) > r.Budget:
		return invalid("%d locations to keep with a budget of %d: want a budget of at least as many", len(r.Keep), r.Budget)
	case mesh.Reach(r.Within) < 0:
		return invalid("nobody is within %s of a location: the round trip is at least %s, even in the same city", r.Within, mesh.RoundTrip(Place{ID: "a"}, Place{ID: "b"}))
	}
	for _, u := range r.Users {
		if u.Count > 0 {
			return nil
		}
	}
	return invalid("no users are at a known place")
}

// plan converts the chosen cities to a Plan. A point is the index of a group of users, and nearestCities.first holds the
// position in choice.Chosen of the city nearest to each.
func (w *world) plan(r Request, choice *cover.Choice, nearestCities *nearestIndex) *Plan {
	p := &Plan{Users: w.total, UsersWithin: choice.Weight}
	for at, city := range choice.Chosen {
		l := Location{Place: r.Cities[city], Kept: at < len(r.Keep)}
		sole := choice.UniquePoints(city)
		for point, weight := range w.weights {
			if sole.Has(point) {
				l.UsersOnlyHere += weight
			}
			if nearestCities.first[point] == int32(at) && choice.Sets[city].Has(point) {
				l.UsersWithin += weight
			}
		}
		p.Locations = append(p.Locations, l)
	}
	var trips []trip
	for point, u := range w.users {
		if len(choice.Chosen) == 0 {
			break
		}
		city := choice.Chosen[nearestCities.first[point]]
		t := mesh.RoundTrip(u.place(), r.Cities[city])
		trips = append(trips, trip{t, u.Count})
		if !choice.Sets[city].Has(point) {
			p.Unserved = append(p.Unserved, UnservedUsers{Users: u, Nearest: r.Cities[city].City, RoundTrip: t})
		}
	}
	slices.SortStableFunc(p.Unserved, func(a, b UnservedUsers) int { return cmp.Compare(b.RoundTrip, a.RoundTrip) })
	slices.SortFunc(trips, func(a, b trip) int { return cmp.Compare(a.time, b.time) })
	p.MedianRoundTrip, p.P99RoundTrip = quantile(trips, w.total/2), quantile(trips, w.total*0.99)
	if city, gain := choice.BestAddition(); city >= 0 {
		p.Next, p.Gain = &r.Cities[w.nearestEquivalent(choice, city)], gain
	}
	return p
}

// trip is the round trip of a group of users.
type trip struct {
	time  time.Duration
	users float64
}

// quantile returns the round trip at a cumulative user count. trips must be sorted.
func quantile(trips []trip, number float64) (t time.Duration) {
	for _, trip := range trips {
		if t = trip.time; number <= trip.users {
			break
		}
		number -= trip.users
	}
	return t
}
