package client

import "encoding/json"

// Home configures strong consistency. Ordinarily every location accepts writes, and concurrent ones are merged. In a strong collection
// only one location at a time, the document's home, may write it. Home says how that location is chosen: HomeDocument, HomeCollection,
// or the name of a field that holds the name of a location. The zero value is for collections that are not strong.
type Home string

// The values of Home that are not field names.
const (
	HomeDocument   Home = "document"   // each document has its own home, which moves to where the requests are
	HomeCollection Home = "collection" // all documents share one home
)

// MarshalJSON encodes the property "strong".
func (h Home) MarshalJSON() ([]byte, error) {
	if h == "" || h == HomeDocument {
		return json.Marshal(h == HomeDocument)
	}
	return json.Marshal(map[string]string{"home": string(h)})
}

// UnmarshalJSON decodes the property "strong".
func (h *Home) UnmarshalJSON(data []byte) error {
	var strong bool
	if json.Unmarshal(data, &strong) == nil {
		if *h = ""; strong {
			*h = HomeDocument
		}
		return nil
	}
	var object struct{ Home string }
	err := json.Unmarshal(data, &object)
	*h = Home(object.Home)
	return err
}

// Invariants are the constraints on a collection's documents, which hold across all locations.
type Invariants struct {
	// Unique has the fields of each unique key.
	Unique [][]string `json:"unique,omitempty"`
	// Check has predicates in the query language over the fields of one document, such as "end > start".
	Check []string `json:"check,omitempty"`
	// Reference has the fields that hold the key or the id of a document in another collection.
	Reference map[string]Reference `json:"reference,omitempty"`
	// Increasing has fields that only grow, until Client.Seal freezes them.
	Increasing []string `json:"increasing,omitempty"`
	// AcrossRegions makes the unique keys of a placed collection hold across its regions, and not within each.
	AcrossRegions bool `json:"acrossRegions,omitempty"`
}

// Reference says what a field refers to.
type Reference struct {
	Collection string `json:"collection"`
	// OnConflict says what happens when one location removes the document while another one refers to it. "parent", the
	// default, keeps the document until the last reference is gone; "child" removes what refers to it.
	OnConflict string `json:"onConflict,omitempty"`
}

// UnmarshalJSON also reads the short form, the name of a collection.
func (r *Reference) UnmarshalJSON(data []byte) error {
	if json.Unmarshal(data, &r.Collection) == nil {
		return nil
	}
	type plain Reference
	return json.Unmarshal(data, (*plain)(r))
}

// Promise is the state of one constraint of a collection. A new constraint is pending while unchecked writes can still arrive from other
// locations, or existing documents violate it.
type Promise struct {
	Name  string `json:"name"`  // as in check(end > start)
	State string `json:"state"` // pending, or active when it holds at every location
	Since int64  `json:"since"` // when it became active, Unix milliseconds
	// Progress is how far the location that answers is with the existing documents, in percent, while it works on them.
	Progress int `json:"progress,omitempty"`
	// PerRegion marks a unique key of which each region can have the same value; see Invariants.AcrossRegions.
	PerRegion bool `json:"perRegion,omitempty"`
	// BrokenBy lists the documents that keep it pending.
	BrokenBy *BrokenBy `json:"brokenBy,omitempty"`
	// ConflictsWith names a concurrently declared setting that keeps it pending until one of the two is withdrawn.
	ConflictsWith string `json:"conflictsWith,omitempty"`
	// Regions is set if the collection is geo-partitioned, and the constraint is pending in any partition (region).
	Regions *PromiseRegions `json:"regions,omitempty"`
}

// PromiseRegions lists the regions in which a constraint is still pending.
type PromiseRegions struct {
	Pending []string `json:"pending"` // they do not report it as active, or did not answer
	Broken  []string `json:"broken"`  // the subset of Pending whose documents violate it
}

// BrokenBy lists the documents that violate a constraint.
type BrokenBy struct {
	Count int64    `json:"count"`
	Keys  []string `json:"keys"` // the keys of the first few
}
