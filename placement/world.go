package placement

import (
	"math"

	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/placement/cover"
)

// vector is a point on the unit sphere. The chord between two points grows with their ground
// distance and needs no trigonometry, which matters because a request can have 200 million
// pairs.
type vector [3]float64

func vectorOf(latitude, longitude float64) vector {
	sinLat, cosLat := math.Sincos(latitude * math.Pi / 180)
	sinLon, cosLon := math.Sincos(longitude * math.Pi / 180)
	return vector{cosLat * cosLon, cosLat * sinLon, sinLat}
}

// squaredDistance returns the square of the chord between two points.
func squaredDistance(a, b *vector) float64 {
	x, y, z := a[0]-b[0], a[1]-b[1], a[2]-b[2]
	return x*x + y*y + z*z
}

// world holds the users and cities of a request as vectors.
type world struct {
	users   []Users // merged
	points  []vector
	weights []float64
	total   float64
	cities  []vector
}

func newWorld(r Request) *world {
	w := &world{users: merge(r.Users, MaxPoints)}
	for _, u := range w.users {
		w.points = append(w.points, vectorOf(u.Latitude, u.Longitude))
		w.weights = append(w.weights, u.Count)
		w.total += u.Count
	}
	for _, c := range r.Cities {
		w.cities = append(w.cities, vectorOf(c.Latitude, c.Longitude))
	}
	return w
}

// usersWithin returns, for each city, the users within a distance in kilometres.
func (w *world) usersWithin(km float64, progress func(int, float64) error) ([]cover.Set, error) {
	limit := 4.0 // the squared diameter
	if angle := km / mesh.EarthRadiusKM; angle < math.Pi {
		chord := 2 * math.Sin(angle/2)
		limit = chord * chord
	}
	sets := make([]cover.Set, len(w.cities))
	for i := range w.cities {
		if i%256 == 0 {
			if err := progress(0, 0); err != nil {
				return nil, err
			}
		}
		sets[i] = cover.NewSet(len(w.points))
		for point := range w.points {
			if squaredDistance(&w.cities[i], &w.points[point]) <= limit {
				sets[i].Add(point)
			}
		}
	}
	return sets, nil
}

// initialCellDegrees is the initial grid size of merge, in degrees. That is 5 km, or less than 0.1 ms.
const initialCellDegrees = 0.05

// merge sums the users at each place, in order of first appearance, and drops empty places.
// If too many places remain, it merges those in one grid cell into the one with most users.
func merge(users []Users, limit int) []Users {
	merged := mergeBy(users, func(u Users) [2]float64 { return [2]float64{u.Latitude, u.Longitude} })
	for cell := initialCellDegrees; len(merged) > limit; cell *= 2 {
		merged = mergeBy(merged, func(u Users) [2]float64 {
			return [2]float64{math.Floor(u.Latitude / cell), math.Floor(u.Longitude / cell)}
		})
	}
	return merged
}

func mergeBy(users []Users, key func(Users) [2]float64) (out []Users) {
	at := map[[2]float64]int{}
	var largest []float64 // by index in out: the count of the group that gives it its position
	for _, u := range users {
		if u.Count <= 0 {
			continue
		}
		i, seen := at[key(u)]
		if !seen {
			at[key(u)] = len(out)
			out, largest = append(out, u), append(largest, u.Count)
			continue
		}
		sum := out[i].Count + u.Count
		if u.Count > largest[i] {
			out[i], largest[i] = u, u.Count
		}
		out[i].Count = sum
	}
	return out
}
