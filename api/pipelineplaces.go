package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/slicing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/value"
)

// A list of locations can limit where a pipeline runs. Each slice belongs to one of them, which takes its home as soon as it can. Another location of
// the list handles the slice while that one does not. Locations that are not on the list handle nothing.

// listed gives the names of the locations that a pipeline is limited to; none when it runs at all.
func (d *deployed) listed() []string {
	if d.locations == "" {
		return nil
	}
	return strings.Split(d.locations, ",")
}

// runsAt tells whether a pipeline may run at a location.
func (d *deployed) runsAt(location string) bool {
	return d.locations == "" || slices.Contains(d.listed(), location)
}

// Move lets a pipeline run at some locations alone, at all of them when none is named. What it has come to moves with it.
func (p Pipelines) Move(ctx context.Context, c *Call, name string, locations []string) (PipelineInfo, error) {
	if !c.Rights.Fabric().Has(policy.Admin) {
		return PipelineInfo{}, Fail(Forbidden, "the right to admin the fabric %s is missing", quote(c.FabricName))
	}
	d, _, err := findPipeline(c.Fabric, name)
	if err != nil {
		return PipelineInfo{}, AsError(err)
	}
	if d == nil {
		return PipelineInfo{}, Fail(PipelineNotFound, "%s", quote(name))
	}
	text, err := p.listOf(c, locations)
	if err != nil {
		return PipelineInfo{}, err
	}
	change := fabric.NewWrite(fabric.Update, PipelinesCollection, name, value.Object(value.Member{Name: "locations", Value: value.String(text)}))
	receipt, err := c.Fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{change}})
	if fabric.CodeOf(err) == fabric.NotFound {
		return PipelineInfo{}, Fail(PipelineNotFound, "%s", quote(name))
	}
	if err != nil {
		return PipelineInfo{}, AsError(err)
	}
	c.committed(&receipt)
	p.service.pipelines.tell()
	d.locations = text
	info, err := p.Get(ctx, c, name)
	info.Warnings = d.unheard(c.Fabric)
	return info, err
}

// listOf checks names of locations, and gives them as a pipeline has them.
func (p Pipelines) listOf(c *Call, names []string) (string, error) {
	if err := p.service.knownLocations(names); err != nil {
		return "", err
	}
	_, members := fabric.Standing(c.Fabric)
	for _, name := range names {
		if _, joined := members.ByName(name); !joined {
			return "", Fail(BadParameter, "the fabric %s does not live in %s: it lives in %s", quote(c.FabricName), name, strings.Join(namesOf(members), ", "))
		}
	}
	return strings.Join(names, ","), nil
}

func namesOf(members member.Table) (out []string) {
	for _, m := range members.Remaining() {
		out = append(out, m.Name)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// nowhere says why no location runs a pipeline; "" when one does.
func (d *deployed) nowhere(members member.Table) string {
	if d.locations == "" || len(d.members(members)) > 0 {
		return ""
	}
	return "the fabric does not live in " + strings.Join(d.listed(), ", ") + " any more: move the pipeline to another location"
}

// members gives the locations of the list that take part in the fabric.
func (d *deployed) members(members member.Table) (out []member.Member) {
	for _, name := range d.listed() {
		if m, joined := members.ByName(name); joined {
			out = append(out, m)
		}
	}
	return out
}

// placing says which location handles each slice of a pipeline with a list of locations.
type placing struct {
	homes map[string]clock.Origin // by slice
	may   []clock.Origin          // all on the list
}

// place divides slices between the members of a list: those of a location stay there, or go to the nearest member. All locations come to the
// same, as the members and where they are is known to all.
func place(all []slicing.Slice, members member.Table, listed []member.Member) *placing {
	out := &placing{homes: map[string]clock.Origin{}}
	for _, m := range listed {
		out.may = append(out.may, m.Origin)
	}
	for i, one := range all {
		if len(listed) == 0 {
			break
		}
		to := listed[i%len(listed)]
		if from, known := members.ByOrigin(one.Origin); known {
			to = nearestOf(from, listed)
		}
		out.homes[one.Name] = to.Origin
	}
	return out
}

func nearestOf(from member.Member, list []member.Member) (best member.Member) {
	least := time.Duration(-1)
	at := func(m *member.Member) mesh.Place {
		return mesh.Place{ID: m.Name, Latitude: m.Latitude, Longitude: m.Longitude}
	}
	for i := range list {
		if far := mesh.RoundTrip(at(&from), at(&list[i])); least < 0 || far < least {
			best, least = list[i], far
		}
	}
	return best
}

// belongs gives the location that handles a slice whenever it can. Without a list that is where its messages were published; 0 is any.
func (k *sharing) belongs(one slicing.Slice) clock.Origin {
	if k.placing != nil {
		return k.placing.homes[one.Name]
	}
	return one.Origin
}

// astray tells whether this location has to ask for a slice that it does not handle even if no messages wait. Without a list that is
// its own slice, which it could not get during a cut. With a list it is a claimed slice that is not where it should be.
func (k *sharing) astray(one slicing.Slice, home, self clock.Origin, claimed bool) bool {
	if k.placing == nil {
		return one.Origin == self
	}
	return claimed && (k.placing.homes[one.Name] == self || !slices.Contains(k.placing.may, home))
}

// arrangePlaces finds out where slices belong, as the fabric has its members at that time.
func (w *piping) arrangePlaces() {
	at := w.service.clock.Monotonic()
	if w.arranged != 0 && at-w.arranged < lookEvery {
		return
	}
	w.arranged = at
	var now *placing
	if w.locations != "" {
		_, members := fabric.Standing(w.call.Fabric)
		now = place(w.global.all(), members, w.members(members))
	}
	w.known.mu.Lock()
	defer w.known.mu.Unlock()
	w.known.placing = now
}

// unheard warns of local streams: what is published there at a location that is not on the list reaches no other one.
func (d *deployed) unheard(f *fabric.Fabric) (out []string) {
	plan, err := planOf(d.text)
	if err != nil || d.locations == "" || plan.Program.Placement != pipeline.Everywhere {
		return nil
	}
	for _, s := range plan.Inputs {
		if in, there := f.Collection(s.Target); there && in.Local {
			out = append(out, fmt.Sprintf("%s is a local stream: messages that are published in it at other locations than %s are not handled", quote(s.Target), strings.Join(d.listed(), ", ")))
		}
	}
	return out
}
