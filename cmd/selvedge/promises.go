package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

const promisesHelp = "\nDocuments of a --strong collection are written and read at one location each, their home, so that everybody sees the latest\n" +
	"write. --unique, --check, --reference and --increasing declare what must be true whichever locations write at once."

// promiseFlags are what a collection is to promise.
type promiseFlags struct {
	strong                               bool
	home                                 string
	unique, check, reference, increasing []string
	consistency                          string
}

func (p *promiseFlags) add(c *cobra.Command) {
	p.addPromises(c)
	c.Flags().StringVar(&p.consistency, "consistency", "", "level of reads that do not ask for one: session, bounded=500ms or stable; session without it")
}

func (p *promiseFlags) addPromises(c *cobra.Command) {
	f := c.Flags()
	f.BoolVar(&p.strong, "strong", false, "give each document a home, which follows the requests")
	f.StringVar(&p.home, "home", "", "strong, with this home: document, collection, or a field that names a location")
	f.StringArrayVar(&p.unique, "unique", nil, "field whose values are unique; several with commas are unique together; may be repeated")
	f.StringArrayVar(&p.check, "check", nil, "C8QL condition that every document fulfils, as 'end > start'; may be repeated")
	f.StringSliceVar(&p.reference, "reference", nil, "fields with keys of other documents: FIELD=COLLECTION[:child],...; child: they go with the other")
	f.StringSliceVar(&p.increasing, "increasing", nil, "fields that only grow, until they are sealed")
}

// put adds the promises to the description of a collection.
func (p *promiseFlags) put(spec *client.CollectionSpec) error {
	spec.Strong, spec.Consistency = client.Home(p.home), p.consistency
	if p.strong && p.home == "" {
		spec.Strong = client.HomeDocument
	}
	if len(p.unique)+len(p.check)+len(p.reference)+len(p.increasing) == 0 {
		return nil
	}
	in := &client.Invariants{Check: p.check, Increasing: p.increasing, Reference: map[string]client.Reference{}}
	for _, key := range p.unique {
		in.Unique = append(in.Unique, strings.Split(key, ","))
	}
	for _, text := range p.reference {
		field, to, found := strings.Cut(text, "=")
		to, rule, ruled := strings.Cut(to, ":")
		if _, twice := in.Reference[field]; !found || field == "" || to == "" || twice || ruled && rule != "child" && rule != "parent" {
			return usagef("--reference %q: want FIELD=COLLECTION or FIELD=COLLECTION:child, each field once", text)
		}
		in.Reference[field] = client.Reference{Collection: to, OnConflict: rule}
	}
	spec.Invariants = in
	return nil
}

// promiseState says how far a promise is.
func promiseState(p *client.Promise) string {
	if p.BrokenBy != nil {
		return fmt.Sprintf("pending: %d documents break it, such as %s", p.BrokenBy.Count, strings.Join(p.BrokenBy.Keys, ", "))
	}
	return p.State
}
