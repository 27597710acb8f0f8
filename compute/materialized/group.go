package materialized

import "github.com/selvedge-db/selvedge/value"

// Part is the contribution of one row of a document to a group.
type Part struct {
	Group     string // its key
	Values    []value.Value
	Arguments []value.Value // one for each aggregate
}

// Part decodes what the query Plan.ContributionQuery returns for one row of a document.
func (p *Plan) Part(contributed []value.Value) Part {
	values := normalize(contributed[1].Items())
	return Part{Group: GroupKey(values), Values: values, Arguments: contributed[2].Items()}
}

// normalize gives equal values the same text, because COLLECT puts 1 and 1.0 in one group.
func normalize(values []value.Value) []value.Value {
	out := make([]value.Value, len(values))
	for i, v := range values {
		same, _, err := value.DecodeKey(value.AppendKey(nil, v))
		if err != nil {
			same = v
		}
		out[i] = same
	}
	return out
}

// Value returns the stored form of the part. It omits Values, which the group stores.
func (p *Part) Value() value.Value {
	return value.Object(value.Member{Name: "a", Value: value.Array(p.Arguments...)}, value.Member{Name: "g", Value: value.String(p.Group)})
}

// ReadPart decodes the result of Part.Value.
func ReadPart(v value.Value) Part {
	group, _ := v.Get("g")
	arguments, _ := v.Get("a")
	return Part{Group: group.Str(), Arguments: arguments.Items()}
}

// Group is one group of rows with its aggregates.
type Group struct {
	Values     []value.Value
	Rows       int64
	Aggregates []Aggregate
}

// NewGroup returns a group without rows.
func (p *Plan) NewGroup(values []value.Value) *Group {
	g := &Group{Values: values, Aggregates: make([]Aggregate, len(p.Aggregates))}
	for i, function := range p.Aggregates {
		g.Aggregates[i] = NewAggregate(function)
	}
	return g
}

// ReadGroup decodes the result of Group.Value.
func (p *Plan) ReadGroup(v value.Value) *Group {
	values, _ := v.Get("v")
	rows, _ := v.Get("n")
	aggregates, _ := v.Get("t")
	g := p.NewGroup(values.Items())
	g.Rows, _ = rows.Int64()
	for i, stored := range aggregates.Items() {
		if i < len(g.Aggregates) {
			g.Aggregates[i] = ReadAggregate(p.Aggregates[i], stored)
		}
	}
	return g
}

// Value returns the stored form of the group.
func (g *Group) Value() value.Value {
	aggregates := make([]value.Value, len(g.Aggregates))
	for i := range g.Aggregates {
		aggregates[i] = g.Aggregates[i].Value()
	}
	return value.Object(value.Member{Name: "n", Value: value.Int(g.Rows)}, value.Member{Name: "t", Value: value.Array(aggregates...)},
		value.Member{Name: "v", Value: value.Array(g.Values...)})
}

// Result returns the group as an element of @groups.
func (g *Group) Result(key string) value.Value {
	aggregates := make([]value.Value, len(g.Aggregates))
	for i := range g.Aggregates {
		aggregates[i] = g.Aggregates[i].Result(g.Rows)
	}
	return value.Array(value.String(key), value.Array(g.Values...), value.Array(aggregates...), value.Int(g.Rows))
}

// Add adds a row to the group.
func (g *Group) Add(p *Part) {
	g.Rows++
	for i := range g.Aggregates {
		g.Aggregates[i].Add(p.Arguments[i])
	}
}

// Remove removes a row from the group.
func (g *Group) Remove(p *Part) {
	g.Rows--
	for i := range g.Aggregates {
		g.Aggregates[i].Remove(p.Arguments[i])
	}
}

// Stale reports whether an aggregate has to be recomputed from all rows.
func (g *Group) Stale() bool {
	for i := range g.Aggregates {
		if g.Aggregates[i].Stale {
			return true
		}
	}
	return false
}
