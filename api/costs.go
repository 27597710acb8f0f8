package api

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Cost tells a user whether a constraint ("promise" in the API) makes a write at this location wait. Most writes commit locally. But a new
// value of a unique key, or a write to a strongly consistent document, needs the consent of the location that owns it (its "home").
type Cost struct {
	Collection   string // set for a query; empty for a single document
	Promise      string // as in strong or unique(email), or the path of a bounded counter
	Text         string // in words: "local", or "home fra: 88 ms away" if the location fra must decide the write
	Location     string // the location that must be contacted; empty for none
	Milliseconds float64
	Counter      bool        // the promise is a bounded counter
	Down, Up     value.Value // how much this location may subtract and add on its own ("rights" in Text); null for a side without a bound
}

// Costs lists, by constraint, the coordination that a write of a document needs at this location. An empty key stands for a query.
func (s *Service) Costs(_ context.Context, c *Call, collection, key string) ([]Cost, error) {
	if err := c.open(collection); err != nil { // refuses a collection that is hidden from the caller
		return nil, err
	}
	list, err := c.Fabric.Promises().Costs(collection, key)
	if err != nil {
		return nil, AsError(err)
	}
	state, err := s.planet.MeshState(c.Tenant, c.FabricName)
	if err != nil {
		return nil, AsError(err)
	}
	out := make([]Cost, len(list))
	for i, source := range list {
		cost := Cost{Promise: source.Promise, Text: "local", Counter: source.Counter, Down: source.Down, Up: source.Up}
		if source.Coordinator != 0 { // another location must decide the write
			cost.Location = state.Names[source.Coordinator]
			cost.Milliseconds = roundTripMs(&state, cost.Location)
			cost.Text = "home " + distanceText(&cost)
		}
		if source.Unique && source.Coordinator != 0 {
			cost.Text = "local while the value is unchanged; for a new value: " + distanceText(&cost)
		}
		if source.Counter {
			cost.Text = "local while rights last: " + escrowText(&source) + " left here"
		}
		if key == "" {
			cost.describeForQuery(collection, &source)
		}
		out[i] = cost
	}
	c.saw(c.Fabric.Seen()) // advances the session token
	return out, nil
}

// describeForQuery rewrites the cost for a query, whose documents are not known in advance.
func (c *Cost) describeForQuery(collection string, source *fabric.Cost) {
	c.Collection = collection
	switch {
	case source.PerDocument: // each document has its own owning location
		c.Text = "at the home of each document; of new ones: " + strings.TrimPrefix(c.Text, "home ")
	case source.Counter:
		c.Text, c.Down, c.Up = "local while the rights on each document last", value.Null(), value.Null()
	}
}

// explainCosts lists the coordination that a query's writes need at this location, by collection and constraint.
func (s *Service) explainCosts(ctx context.Context, c *Call, written []string) ([]Cost, error) {
	out := []Cost{}
	for _, name := range written {
		if !c.seesFieldNames(name) { // constraints reveal the names of fields
			continue
		}
		costs, err := s.Costs(ctx, c, name, "")
		if err != nil {
			return nil, err
		}
		out = append(out, costs...)
	}
	return out, nil
}

// roundTripMs is the round trip to a location in milliseconds, 0 when it is not
// measured or the location is unreachable.
func roundTripMs(state *MeshState, to string) float64 {
	i := slices.IndexFunc(state.Links, func(l Link) bool { return l.From == state.Location && l.To == to })
	if i < 0 || state.Links[i].State != "up" {
		return 0
	}
	return state.Links[i].RTTMs
}

func distanceText(c *Cost) string {
	if c.Milliseconds == 0 {
		return c.Location + ", which is unreachable now"
	}
	return fmt.Sprintf("%s: %.0f ms away", c.Location, math.Ceil(c.Milliseconds))
}

// escrowText describes this location's share of a bounded counter: how far it may change the counter without asking others.
func escrowText(cost *fabric.Cost) string {
	switch {
	case cost.Up.IsNull():
		return cost.Down.String()
	case cost.Down.IsNull():
		return cost.Up.String() + " to add"
	}
	return fmt.Sprintf("%s to subtract and %s to add", cost.Down, cost.Up)
}
