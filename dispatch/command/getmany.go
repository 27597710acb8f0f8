package command

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/errcode"
)

// GetMany reads documents or key-values, in the order of their keys. A missing document has an error in its place, and a missing
// key-value is left out.
type GetMany struct {
	Collection string
	Keys       []string
	KeyValue   bool   // the collection must hold key-values
	Group      string // if set, rows outside this group are left out
}

// Lookup is the outcome for one key: a document or an error.
type Lookup struct {
	Document api.Document
	Err      *errcode.Error
}

// Name implements Command.
func (GetMany) Name() string { return "get-many" }

// Address implements Command.
func (g GetMany) Address() Address {
	a := Address{Operation: "readDocuments", Target: api.Target{Collection: g.Collection}}
	if g.KeyValue {
		a.Operation = "getValues"
	}
	return a
}

// Run implements Command.
func (g GetMany) Run(ctx context.Context, s *api.Service, c *api.Call) (_ []Lookup, err error) {
	var docs []api.Document
	var failed []*errcode.Error
	if g.KeyValue {
		docs, err = s.KVValues(ctx, c, g.Collection, g.Keys)
	} else {
		docs, failed, err = s.ReadMany(ctx, c, g.Collection, g.Keys)
	}
	if err != nil {
		return nil, err
	}
	found := make([]Lookup, len(docs))
	for i := range docs {
		if failed != nil && failed[i] != nil {
			found[i].Err = failed[i] // the document may be one that the caller must not see
		} else {
			found[i].Document = docs[i]
		}
	}
	return g.inGroup(found), nil
}

func (g GetMany) inGroup(found []Lookup) []Lookup {
	if g.Group == "" {
		return found
	}
	return slices.DeleteFunc(found, func(l Lookup) bool { return l.Err == nil && api.KVGroupOf(&l.Document) != g.Group })
}

// Split implements Splitter. The parts have no group, because older versions would ignore it.
func (g GetMany) Split(rows *api.PlacedRows) ([]Part[GetMany, []Lookup], error) {
	if g.KeyValue {
		if err := rows.CheckKeyValues(); err != nil {
			return nil, err
		}
	}
	if err := checkItemCount(len(g.Keys), rows.Limits().Items); err != nil {
		return nil, err
	}
	parts := byRegion[GetMany, []Lookup](g.Keys, rows.RegionOfKey, func(keys []string) GetMany {
		return GetMany{Collection: g.Collection, Keys: keys, KeyValue: g.KeyValue}
	})
	if g.KeyValue { // leaving out ana would hide that eu:ana may exist
		return parts, requireRegions(parts)
	}
	return parts, nil
}

// ResultBytes implements Sizer.
func (GetMany) ResultBytes(found []Lookup) (n int64) {
	for i := range found {
		n += int64(len(found[i].Document.Text))
	}
	return n
}

// Merge implements Splitter. It fails if any region has, because clients would mistake a failed item for a missing document.
func (g GetMany) Merge(rows *api.PlacedRows, parts []Part[GetMany, []Lookup]) ([]Lookup, error) {
	if err := firstError(parts); err != nil {
		return nil, err
	}
	if g.KeyValue {
		return g.inGroup(g.mergeValues(rows, parts)), nil
	}
	found, err := inOrder(parts, func(p *Part[GetMany, []Lookup]) []Lookup {
		if p.Err != nil {
			return []Lookup{{Err: p.itemFailure()}}
		}
		return p.Result
	})
	return g.inGroup(found), err
}

func (g GetMany) mergeValues(rows *api.PlacedRows, parts []Part[GetMany, []Lookup]) (found []Lookup) {
	byKey := make(map[string]Lookup, len(g.Keys))
	for i := range parts {
		for _, l := range parts[i].Result {
			byKey[l.Document.Key] = l
		}
	}
	for _, key := range g.Keys {
		if l, ok := byKey[regional.StoredKey(rows.Placement, key)]; ok {
			found = append(found, l)
		}
	}
	return found
}

// Code implements Command.
func (g GetMany) Code(c *Coder) GetMany {
	c.Strings(&g.Collection, &g.Group)
	Slice(c, &g.Keys, (*Coder).String)
	c.Bools(&g.KeyValue)
	return g
}

// CodeResult implements Command.
func (GetMany) CodeResult(c *Coder, found *[]Lookup) {
	Slice(c, found, func(c *Coder, l *Lookup) {
		codeDocument(c, &l.Document)
		c.Failure(&l.Err)
	})
}
