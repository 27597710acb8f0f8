package api

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// The removal of a vertex asks the regions that it may not read only whether they have an edge of it. As with references, a key
// that may not leave its region travels as a hash.

// edgeProbeCall runs with all rights, in the caller's session. The sender has checked that its caller may remove the vertex.
var edgeProbeCall = call.Call[edgeProbe, bool]{Method: "has-edge.1", From: call.AnyLocation, To: call.Region, Shows: region.NoData,
	As: func(p *edgeProbe) (*call.Caller, error) {
		return &call.Caller{Session: p.Session, Unrestricted: true, InFunction: true}, nil
	}}

// edgeProbeTimeout is how long a removal waits for those regions.
const edgeProbeTimeout = 5 * time.Second

// edgeProbe asks for an edge with an end among IDs, or with one that has the Prefix and, unless that is empty, the Token.
type edgeProbe struct {
	Collection string
	IDs        []string `json:",omitempty"`
	Prefix     string   `json:",omitempty"`
	Token      string   `json:",omitempty"`
	Session    string   `json:",omitempty"`
}

func vertexToken(id string) string {
	collection, key, _ := strings.Cut(id, "/")
	return spanning.RowToken(collection, key)
}

func edgesElsewhereError() error {
	return Fail(WrongScope, "a transaction writes one region, or only global collections, but edges of this vertex are stored in another scope").
		WithHelp("Remove the edges first.")
}

// probeEdges refuses if one of the regions reports an edge. It also refuses if one does not answer, because nothing would remove its
// edges later.
func (s *Scopes) probeEdges(ctx context.Context, c *Call, own regional.Info, regions []string, probe edgeProbe) error {
	parent := parentOf(c.Fabric)
	if len(regions) == 0 || parent == nil {
		return nil
	}
	coll, ok := parent.Collection(probe.Collection)
	if !ok || coll.Placement == nil {
		return nil
	}
	probe.Session = c.token
	steps := []edgeProbe{probe}
	if id := probe.IDs[0]; !own.Releases(region.RowData) { // only a region with edges into this one gets the hash
		vertices, _, _ := strings.Cut(id, "/")
		probe.IDs, probe.Prefix = nil, vertices+"/"+own.Name+":"
		steps = []edgeProbe{probe, probe}
		steps[1].Token = vertexToken(id)
	}
	ctx, cancel := context.WithTimeout(ctx, edgeProbeTimeout)
	defer cancel()
	var found []bool
	var errs []error
	c.work.Wait(ctx, func() {
		found, errs = regionfeed.Each(regions, func(name string) (bool, error) {
			if !coll.Placement.Includes(name) {
				return false, nil
			}
			return probeRegion(name, steps, func(step edgeProbe) (bool, error) {
				return edgeProbeCall.Send(ctx, s.service.Regions, s.ref(c, name), step)
			})
		})
	})
	if slices.Contains(found, true) {
		return edgesElsewhereError()
	}
	return cmp.Or(errs...)
}

// probeRegion reports whether a region answers true to all steps.
func probeRegion(name string, steps []edgeProbe, ask func(edgeProbe) (bool, error)) (bool, error) {
	for _, step := range steps {
		found, err := ask(step)
		if err != nil {
			e := *AsError(err)
			if e.Code == CollectionNotFound {
				return false, nil
			}
			e.InDoubt, e.Region, e.URLs = false, "", nil // nothing was written, and the removal must not be redirected
			e.Message += " (the vertex was not removed, because region " + name + " may have edges of it)"
			return false, &e
		}
		if !found {
			return false, nil
		}
	}
	return true, nil
}

func (s *Scopes) serveEdgeProbe(ctx context.Context, c *Call, _ call.Inbound, probe edgeProbe) (found bool, err error) {
	err = readStore(ctx, s.service.states.of(c).store, probe.Collection, func(state rows.Snapshot, coll *rows.Collection) error {
		edges, err := edgesIn(state, coll, probe.IDs, "any", 1)
		found = len(edges) > 0
		for _, direction := range []string{"out", "in"} {
			if err == nil && !found && probe.Prefix != "" {
				found, err = probe.scan(ctx, state, coll, direction)
			}
		}
		return err
	})
	return found, err
}

// scan searches the entries of the edge index that have the Prefix.
func (p *edgeProbe) scan(ctx context.Context, state rows.Snapshot, in *rows.Collection, direction string) (found bool, _ error) {
	index, err := edgeIndexOf(in)
	if err != nil {
		return false, err
	}
	terminator := value.AppendKeyString(nil, "")
	lower := bytes.TrimSuffix(value.AppendKeyString([]byte{direction[0]}, p.Prefix), terminator)
	entries, err := state.Entries(in, index, rows.Bounds{Lower: lower, Upper: append(slices.Clip(lower), 0xff)})
	if err != nil {
		return false, err
	}
	for !found && err == nil && ctx.Err() == nil && entries.Next() {
		id, _, _ := bytes.Cut(entries.Entry()[1:], terminator)
		if p.Token == "" || p.Token == vertexToken(string(id)) {
			_, found, err = state.Get(in, string(entries.Key())) // an expired edge keeps its entry
		}
	}
	return found, cmp.Or(err, entries.Err(), entries.Close(), ctx.Err())
}
