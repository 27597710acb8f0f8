package layouts

import (
	"fmt"

	"github.com/selvedge-db/selvedge/region"
)

func ownedRow(k key) string { return fmt.Sprintf(`{"_key":"#%s",%s}`, k, owned(k)) }

// referencesArea has the references that every policy allows: within a customer, and to global rows.
func referencesArea() area {
	return area{
		name: "references", period: 12, turns: 10, collections: []string{"parcels", "addresses", "crates"}, global: "crates",
		definitions: []string{
			`POST /collection {"name":"crates"}`,
			`POST /collection {"name":"addresses","placement":PLACED(customer)}`,
			`POST /collection {"name":"parcels","invariants":{"reference":{"address":"addresses","crate":"crates"}},"placement":PLACED(customer)}`,
		},
		begin: func(p *program) {
			p.load("addresses", p.keys('a', "a")[:2], ownedRow)
			p.send("load crates", `POST /document/crates [{"_key":"small"},{"_key":"large"}]`).auxiliary = true
		},
		next: func(p *program) {
			switch parcel, address, crate := oneOf(p, p.keys('p', "a")...), oneOf(p, p.keys('a', "a")...), oneOf(p, "small", "large"); p.IntN(7) {
			case 0, 1, 2:
				p.send("refer", `POST /document/parcels?overwriteMode=replace {"_key":"#%s",%s,"address":"$%s","crate":%q}`, parcel, owned(parcel), address, crate)
			case 3:
				p.send("remove a parent", `DELETE /document/addresses/~%s`, address)
			case 4:
				p.send("remove a child", `DELETE /document/parcels/~%s`, parcel)
			case 5:
				p.send("remove a global parent", `DELETE /document/crates/%s`, crate)
			case 6:
				p.add("truncate the parents", step{request: "PUT /collection/addresses/truncateEDITION2(?atomic=false)", pick: "name", scans: true})
			}
		},
	}
}

// foreignReferencesArea has references into a region from outside: from global rows, and between the rows of different customers.
func foreignReferencesArea() area {
	return area{
		name: "foreign-references", period: 12, turns: 8, collections: []string{"bookmarks", "threads"}, global: "bookmarks",
		forbiddenBy: []region.Policy{region.Refuse, region.Aggregates},
		definitions: []string{
			`POST /collection {"name":"threads","invariants":{"reference":{"answers":"threads"}},"placement":PLACED(customer)}`,
			`POST /collection {"name":"bookmarks","invariants":{"reference":{"thread":"threads"}}}`,
		},
		begin: func(p *program) {
			var earlier []key
			p.load("threads", p.sample(p.keys('h', "cd"), 5), func(k key) string {
				earlier = append(earlier, k)
				return fmt.Sprintf(`{"_key":"#%s",%s,"answers":"!%s"}`, k, owned(k), oneOf(p, earlier...))
			})
		},
		next: func(p *program) {
			switch pair := p.sample(p.keys('h', "cd"), 2); p.IntN(4) {
			case 0:
				p.send("refer to another customer", `PATCH /document/threads/~%s {"answers":"!%s"}`, pair[0], pair[1])
			case 1:
				p.send("refer from a global row", `POST /document/bookmarks?overwriteMode=replace {"_key":"last","thread":"!%s"}`, pair[0])
			default:
				p.send("remove", `DELETE /document/threads/~%s`, pair[0])
			}
		},
	}
}
