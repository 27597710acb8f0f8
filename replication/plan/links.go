package plan

import (
	"cmp"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// chooseLinks decides which members (the locations of a fabric) replicate directly to each other when there is no full mesh.
// It returns each member's neighbours as indexes into p.members. A link exists if either end picks it.
//
// A member picks its s.Near nearest members, the nearest in each compass direction, which keeps detours short, and up to s.Far
// distant ones. Those are picked by a hash of both names, so that most of them stay the same when a member joins.
func (p *Plan) chooseLinks(s Shape) [][]uint16 {
	n := len(p.members)
	linked := make([]bool, n*n)
	link := func(a, b int) { linked[a*n+b], linked[b*n+a] = true, true }
	names := make([]uint64, n)
	for i := range names {
		names[i] = xxhash.Sum64String(p.members[i].Name)
	}
	others := make([]int, 0, n-1)
	for a := range n {
		others = others[:0]
		for b := range n {
			if b != a {
				others = append(others, b)
			}
		}
		slices.SortFunc(others, func(x, y int) int { return cmp.Or(cmp.Compare(p.delay(a, x), p.delay(a, y)), cmp.Compare(x, y)) })
		for _, b := range others[:min(s.Near, len(others))] {
			link(a, b)
		}
		seen := make([]bool, s.Directions)
		for _, b := range others {
			if s.Directions == 0 {
				break
			}
			if d := p.direction(a, b, s.Directions); !seen[d] {
				seen[d] = true
				link(a, b)
			}
		}
		for k := 1; k <= s.Far; k++ {
			far := others[min(bandStart(n, k, s.Far), len(others)):min(bandStart(n, k+1, s.Far), len(others))]
			if len(far) > 0 {
				link(a, slices.MinFunc(far, func(x, y int) int { return cmp.Compare(pairHash(names[a], names[x]), pairHash(names[a], names[y])) }))
			}
		}
	}
	p.connectComponents(linked)
	out := make([][]uint16, n)
	for a := range n {
		for b := range n {
			if linked[a*n+b] {
				out[a] = append(out[a], uint16(b))
			}
		}
	}
	return out
}

// bandStart returns where the k-th band begins in a list of members sorted by delay: at n (k/(far+1))^1.5. A member picks one far link in each band.
func bandStart(n, k, far int) int {
	cube := func(x int) float64 { return float64(x * x * x) }
	return int(math.Sqrt(float64(n*n) * cube(k) / cube(far+1)))
}

// pairHash mixes the hashes of two names, independent of their order.
func pairHash(a, b uint64) uint64 {
	x := (a ^ b) * 0x9e3779b97f4a7c15
	x ^= x >> 32
	return x * 0xd6e8feb86659fd93
}

// direction returns the compass sector in which one member lies as seen from another. Sector
// 0 is centred on north.
func (p *Plan) direction(from, to, sectors int) int {
	const rad = math.Pi / 180
	a, b := &p.members[from], &p.members[to]
	sinA, cosA := math.Sincos(a.Latitude * rad)
	sinB, cosB := math.Sincos(b.Latitude * rad)
	sinL, cosL := math.Sincos((b.Longitude - a.Longitude) * rad)
	bearing := math.Atan2(sinL*cosB, cosA*sinB-sinA*cosB*cosL)
	return (int(math.Floor(bearing/(2*math.Pi)*float64(sectors)+0.5)) + sectors) % sectors
}

// connectComponents joins disconnected components by the shortest link between them.
func (p *Plan) connectComponents(linked []bool) {
	n := len(p.members)
	for {
		reached := make([]bool, n)
		todo := []int{0}
		reached[0] = true
		for len(todo) > 0 {
			a := todo[len(todo)-1]
			todo = todo[:len(todo)-1]
			for b := range n {
				if linked[a*n+b] && !reached[b] {
					reached[b] = true
					todo = append(todo, b)
				}
			}
		}
		from, to := -1, -1
		for a := range n {
			for b := range n {
				if reached[a] && !reached[b] && (from < 0 || p.delay(a, b) < p.delay(from, to)) {
					from, to = a, b
				}
			}
		}
		if from < 0 {
			return
		}
		linked[from*n+to], linked[to*n+from] = true, true
	}
}
