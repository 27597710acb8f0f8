package replication

import (
	"encoding/binary"
	"math"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/replication/plan"
)

// planCacheSize is more than one because locations learn of new members at different times.
const planCacheSize = 8

// Plans computes replication topologies (plans) and caches the most recent ones. In a small fabric, every location (member) sends its log
// directly to all others. In a large one, each connects to only some, and logs are relayed along trees. A plan lists those links and trees.
//
// The locations and fabrics of a process share one Plans. It is safe for concurrent use.
type Plans struct {
	shape plan.Shape
	mu    sync.Mutex
	cache []cachedPlan // most recently used last
}

type cachedPlan struct {
	members uint64 // hash of the members
	plan    *plan.Plan
}

// NewPlans returns a cache for plans of one shape, which sets how many links a location has.
func NewPlans(shape plan.Shape) *Plans { return &Plans{shape: shape} }

// Mesh returns the largest number of members that form a full mesh.
func (p *Plans) Mesh() int { return max(p.shape.Mesh, 2) }

// Of returns the plan for the joined members in a fabric's membership table.
func (p *Plans) Of(t member.Table) *plan.Plan { return p.For(t.Remaining()) }

// For returns the plan for members that are sorted by Origin, their replica ID.
func (p *Plans) For(members []member.Member) *plan.Plan {
	id := hashMembers(members)
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.cache, func(k cachedPlan) bool { return k.members == id })
	if i < 0 {
		if len(p.cache) == planCacheSize {
			p.cache = slices.Delete(p.cache, 0, 1)
		}
		p.cache = append(p.cache, cachedPlan{id, plan.New(members, p.shape)})
		return p.cache[len(p.cache)-1].plan
	}
	found := p.cache[i]
	p.cache = append(slices.Delete(p.cache, i, i+1), found)
	return found.plan
}

func hashMembers(members []member.Member) uint64 {
	var buf []byte
	for i := range members {
		m := &members[i]
		buf = binary.BigEndian.AppendUint32(buf, uint32(m.Origin))
		buf = binary.BigEndian.AppendUint64(buf, math.Float64bits(m.Latitude))
		buf = binary.BigEndian.AppendUint64(buf, math.Float64bits(m.Longitude))
		buf = append(append(buf, m.Name...), 0)
		if m.Leaf {
			buf = append(buf, 1)
		}
	}
	return xxhash.Sum64(buf)
}
