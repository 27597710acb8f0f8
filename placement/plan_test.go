package placement

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/mesh"
)

func ignoreProgress(int, float64) error { return nil }

func usersAt(latitude, longitude, count float64) Users {
	return Users{Latitude: latitude, Longitude: longitude, Count: count}
}

func mustMake(t *testing.T, r Request) *Plan {
	t.Helper()
	p, err := Make(r, ignoreProgress)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// countServed counts the users whose round trip to a chosen place, by mesh.RoundTrip, is at most r.Within.
func countServed(r Request, chosen []Place) (count float64) {
	for _, u := range r.Users {
		for _, c := range chosen {
			if mesh.RoundTrip(u.place(), c) <= r.Within {
				count += u.Count
				break
			}
		}
	}
	return count
}

// TestPlansAgreeWithMesh plans random requests, and recomputes the plans' user counts independently with mesh.RoundTrip.
func TestPlansAgreeWithMesh(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(3, 4))
	for n := range 300 {
		q := Request{Within: time.Duration(3+r.IntN(80)) * time.Millisecond, Budget: 1 + r.IntN(6)}
		for range 1 + r.IntN(60) {
			q.Users = append(q.Users, usersAt(r.Float64()*180-90, r.Float64()*360-180, float64(r.IntN(100))))
		}
		q.Users[0].Count = 1
		for range 1 + r.IntN(20) {
			near := q.Users[r.IntN(len(q.Users))]
			q.Cities = append(q.Cities, Place{ID: "x", Latitude: max(-90, near.Latitude-r.Float64()), Longitude: near.Longitude})
		}
		if r.IntN(2) == 0 {
			q.Keep = []int{r.IntN(len(q.Cities))}
		}
		p := mustMake(t, q)
		var chosen []Place
		alone, near := 0.0, 0.0
		for i, l := range p.Locations {
			chosen = append(chosen, l.Place)
			alone, near = alone+l.UsersOnlyHere, near+l.UsersWithin
			if l.Kept != (i < len(q.Keep)) || l.Kept && l.Place != q.Cities[q.Keep[i]] || !l.Kept && l.UsersOnlyHere == 0 {
				t.Fatalf("request %d: location %d is %+v, to keep %v", n, i, l, q.Keep)
			}
		}
		unserved := 0.0
		for i, f := range p.Unserved {
			unserved += f.Count
			if f.RoundTrip <= q.Within || i > 0 && f.RoundTrip > p.Unserved[i-1].RoundTrip {
				t.Fatalf("request %d: %s far away with a limit of %s", n, f.RoundTrip, q.Within)
			}
		}
		if got := countServed(q, chosen); got != p.UsersWithin || near != p.UsersWithin || alone > near || p.UsersWithin+unserved != p.Users || len(chosen) > q.Budget {
			t.Fatalf("request %d: %d locations serve %v; the plan says %v of %v, by location %v, left %v", n, len(chosen), got, p.UsersWithin, p.Users, near, unserved)
		}
		for _, c := range q.Cities {
			if more := countServed(q, append(slices.Clone(chosen), c)) - p.UsersWithin; more > p.Gain {
				t.Fatalf("request %d: one more location adds %v, the plan says %v", n, more, p.Gain)
			}
		}
	}
}

// Any German city is within the latency limit of Berlin's users, but the plan must choose the one closest to them.
func TestLocationsStandNearUsers(t *testing.T) {
	t.Parallel()
	r := Request{Within: 20 * time.Millisecond, Budget: 30, Users: []Users{usersAt(52.52, 13.4, 1000), usersAt(48.14, 11.58, 10), usersAt(-33.87, 151.21, 5)}}
	r.Cities = []Place{{City: "Munich", Latitude: 48.1, Longitude: 11.6}, {City: "Berlin", Latitude: 52.5, Longitude: 13.4},
		{City: "Melbourne", Latitude: -37.81, Longitude: 144.96}, {City: "Sydney", Latitude: -33.9, Longitude: 151.2}, {City: "Paris", Latitude: 48.86, Longitude: 2.35}}
	p := mustMake(t, r)
	var names []string
	for _, l := range p.Locations {
		names = append(names, l.City)
	}
	if !slices.Equal(names, []string{"Berlin", "Sydney"}) || p.UsersWithin != 1015 || p.Next != nil || p.MedianRoundTrip > 3*time.Millisecond {
		t.Errorf("%v serve %v, median %s, next %v", names, p.UsersWithin, p.MedianRoundTrip, p.Next)
	}
	r.Budget, r.Keep = 1, []int{4}
	if p := mustMake(t, r); len(p.Locations) != 1 || !p.Locations[0].Kept || p.Next == nil || p.Next.City != "Sydney" || p.Gain != 5 || len(p.Unserved) != 1 {
		t.Errorf("with Paris to keep: %+v", p)
	}
}

func TestRequestErrors(t *testing.T) {
	t.Parallel()
	valid := Request{Within: time.Second, Budget: 1, Users: []Users{usersAt(0, 0, 1)}, Cities: []Place{{}}}
	for name, change := range map[string]func(*Request){
		"no cities":     func(r *Request) { r.Cities = nil },
		"many cities":   func(r *Request) { r.Cities = make([]Place, MaxCities+1) },
		"no budget":     func(r *Request) { r.Budget = 0 },
		"large budget":  func(r *Request) { r.Budget = MaxBudget + 1 },
		"much to keep":  func(r *Request) { r.Keep = []int{0, 0} },
		"no time":       func(r *Request) { r.Within = time.Millisecond },
		"nobody at all": func(r *Request) { r.Users[0].Count = 0 },
	} {
		r := valid
		r.Users = slices.Clone(valid.Users)
		change(&r)
		if _, err := Make(r, ignoreProgress); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
	mustMake(t, valid)
}

// merge reduces the number of user positions to the limit, and preserves the total user count.
func TestMerge(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(5, 6))
	var users []Users
	total := 0.0
	for range 5000 {
		u := usersAt(math.Round(r.Float64()*2000)/100, math.Round(r.Float64()*2000)/100, float64(r.IntN(9)))
		users = append(users, u, u)
		total += 2 * u.Count
	}
	for _, maxPlaces := range []int{1, 100, 3000, 100_000} {
		merged := merge(users, maxPlaces)
		sum := 0.0
		for _, u := range merged {
			sum += u.Count
			if u.Count <= 0 {
				t.Fatalf("%+v", u)
			}
		}
		if len(merged) > maxPlaces || len(merged) < maxPlaces/20 && maxPlaces < 5000 || sum != total {
			t.Errorf("at most %d: %d places with %v of %v users", maxPlaces, len(merged), sum, total)
		}
	}
}
