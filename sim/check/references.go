package check

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

// One location can delete a customer (the parent) while another inserts an order (the child) that refers to it. Once the writes merge,
// the database must either hide the order or keep the customer visible. This file is the simulator's oracle for that rule. It computes
// the expected documents from the Ledger, the record of all commits of a simulation.

// Link is a foreign key: documents of the collection From refer to documents of To by Field.
type Link struct {
	From, Field, To string
	HideChild       bool // a concurrent removal of the parent (in To) hides the child; otherwise the child keeps the parent visible
}

// linkedDocument is the state of a document according to its own operations, before references hide or retain it.
type linkedDocument struct {
	text            string
	exists          bool // ignoring references
	parents         []string
	requiredParents []string // parents without which it is hidden
}

// CheckReferences checks the documents that the location named site shows in collections with foreign keys; shown maps their ids
// to their JSON. No reference may dangle, and the documents must equal those computed from the recorded commits up to the version
// vector v.
func (l *Ledger) CheckReferences(site string, links []Link, shown map[string]string, v clock.Vector) {
	for _, id := range slices.Sorted(maps.Keys(shown)) {
		doc, err := value.Parse([]byte(shown[id]), value.DefaultLimits)
		if err != nil {
			l.Fail(References, site, "%s: %v", id, err)
			return
		}
		for _, parent := range parentsOf(links, id, doc, false) {
			if _, exists := shown[parent]; !exists {
				l.Fail(References, site, "returns %s %s, but not its parent %s", id, shown[id], parent)
				return
			}
		}
	}
	want := visibleDocuments(l, links, v)
	ids := maps.Clone(want)
	maps.Copy(ids, shown)
	for _, id := range slices.Sorted(maps.Keys(ids)) {
		if got, wanted := fmt.Sprintf("%q", shown[id]), fmt.Sprintf("%q", want[id]); got != wanted {
			l.Fail(References, site, "shows %s as %s, must show %s", id, got, wanted)
			return
		}
	}
}

// parentsOf lists the documents that a document refers to. With required, it lists only those without which it is hidden.
func parentsOf(links []Link, id string, doc value.Value, required bool) (out []string) {
	collection, _, _ := strings.Cut(id, "/")
	for _, link := range links {
		to, _ := doc.Get(link.Field)
		if link.From != collection || to.Str() == "" || required && !link.HideChild {
			continue
		}
		out = append(out, link.To+"/"+strings.TrimPrefix(to.Str(), link.To+"/"))
	}
	return out
}

// visibleDocuments computes the documents that must be visible at vector v: the existing ones that are not hidden with a parent,
// and the removed ones that a visible document refers to.
func visibleDocuments(l *Ledger, links []Link, v clock.Vector) map[string]string {
	all := map[string]linkedDocument{}
	for p := range l.docs {
		// Skip unreplicated documents, which belong to one site, and collections without foreign keys.
		if p.site != "" || !slices.ContainsFunc(links, func(link Link) bool { return link.From == p.name || link.To == p.name }) {
			continue
		}
		root, exists := stateOf(l, p.collection, p.key, v) // merges the document's recorded operations that v covers
		if root == nil {
			continue
		}
		doc, id := root.members(nil, crdt.Declarations{}), p.name+"/"+p.key // doc is the merged state as a JSON object
		all[id] = linkedDocument{string(value.AppendJSON(nil, doc)), exists, parentsOf(links, id, doc, false), parentsOf(links, id, doc, true)}
	}
	out := map[string]string{}
	for id, d := range all {
		if d.exists {
			out[id] = d.text
		}
	}
	// Hiding a child can hide its own children, so repeat until nothing changes.
	for removed := 1; removed > 0; {
		before := len(out)
		maps.DeleteFunc(out, func(id, _ string) bool {
			return slices.ContainsFunc(all[id].requiredParents, func(parent string) bool { _, found := out[parent]; return !found })
		})
		removed = before - len(out)
	}
	// Bring back the parents that visible documents refer to, transitively.
	for todo := slices.Collect(maps.Keys(out)); len(todo) > 0; {
		id := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		for _, parent := range all[id].parents {
			if _, found := out[parent]; !found {
				out[parent] = all[parent].text
				todo = append(todo, parent)
			}
		}
	}
	return out
}
