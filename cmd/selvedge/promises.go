package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

const promisesHelp = "\nDocuments of a --strong collection are written and read at one location each, their home, so that everybody sees the latest\n" +
	"write. --unique, --check, --reference and --increasing declare invariants that hold even under concurrent writes."

// promiseFlags declare the constraints of a collection, which the API calls promises or invariants. In a strong (linearizable)
// collection, each document has one owning location at a time, its home.
type promiseFlags struct {
	strong, acrossRegions                bool
	home                                 string
	unique, check, reference, increasing []string
	consistency                          string
}

// add registers the constraint flags and --consistency on c.
func (p *promiseFlags) add(c *cobra.Command) {
	p.bindPromises(c)
	c.Flags().StringVar(&p.consistency, "consistency", "", "default consistency of reads: session (the default), bounded=500ms or stable")
}

func (p *promiseFlags) bindPromises(c *cobra.Command) {
	f := c.Flags()
	f.BoolVar(&p.strong, "strong", false, "give each document a home, which follows the requests")
	f.StringVar(&p.home, "home", "", "strong, with this home: document, collection, or a field that names a location")
	f.StringArrayVar(&p.unique, "unique", nil, "field whose values are unique; comma-separated fields form a composite key; a.b is a nested field, so a name with a dot needs backticks around it; may be repeated")
	f.BoolVar(&p.acrossRegions, "across-regions", false, "make the unique keys, or a materialized query, span all regions instead of each one")
	f.StringArrayVar(&p.check, "check", nil, "C8QL condition that every document fulfils, as 'end > start'; may be repeated")
	f.StringSliceVar(&p.reference, "reference", nil, "fields with keys of other documents: FIELD=COLLECTION[:child],...; with child, a concurrent removal of the target removes them too")
	f.StringSliceVar(&p.increasing, "increasing", nil, "fields that only grow, until they are sealed")
}

// put sets the constraints and the default consistency in spec.
func (p *promiseFlags) put(spec *client.CollectionSpec) error {
	spec.Strong, spec.Consistency = client.Home(p.home), p.consistency
	if p.strong && p.home == "" {
		spec.Strong = client.HomeDocument
	}
	spec.AcrossRegions = p.acrossRegions && spec.Materialized != ""
	uniqueAcross := p.acrossRegions && !spec.AcrossRegions
	if !uniqueAcross && len(p.unique)+len(p.check)+len(p.reference)+len(p.increasing) == 0 {
		return nil
	}
	invariants := &client.Invariants{Check: p.check, Increasing: p.increasing, Reference: map[string]client.Reference{}, AcrossRegions: uniqueAcross}
	for _, key := range p.unique {
		invariants.Unique = append(invariants.Unique, strings.Split(key, ","))
	}
	for _, text := range p.reference {
		field, target, found := strings.Cut(text, "=")
		target, rule, hasRule := strings.Cut(target, ":")
		if _, duplicate := invariants.Reference[field]; !found || field == "" || target == "" || duplicate || hasRule && rule != "child" && rule != "parent" {
			return usagef("--reference %q: want FIELD=COLLECTION or FIELD=COLLECTION:child, each field once", text)
		}
		invariants.Reference[field] = client.Reference{Collection: target, OnConflict: rule}
	}
	spec.Invariants = invariants
	return nil
}

// promiseState describes a constraint, which is pending until it holds at every location, and then active. It names the documents that
// violate it or, for a geo-partitioned collection, the partitions (regions) that have such documents.
func promiseState(p *client.Promise) string {
	if p.ConflictsWith != "" {
		return "pending: it conflicts with " + p.ConflictsWith
	}
	if p.BrokenBy != nil && len(p.BrokenBy.Keys) > 0 {
		return fmt.Sprintf("pending: %d documents break it, such as %s", p.BrokenBy.Count, strings.Join(p.BrokenBy.Keys, ", "))
	}
	if p.Regions != nil && isBroken(p) {
		return fmt.Sprintf("pending: documents in %s break it", strings.Join(p.Regions.Broken, ", "))
	}
	if p.Progress > 0 {
		return fmt.Sprintf("pending: %d%% done", p.Progress)
	}
	if p.PerRegion {
		return p.State + ", per region"
	}
	return p.State
}

// isBroken reports whether existing documents violate a new constraint, which keeps it pending.
func isBroken(p *client.Promise) bool {
	return p.BrokenBy != nil || p.Regions != nil && len(p.Regions.Broken) > 0
}
