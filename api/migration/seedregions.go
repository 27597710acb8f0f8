package migration

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// A placed seed document is inserted in its region, together with a marker there. The fabric then gets a marker too, so that
// planning an apply needs no region.

// SeedKey returns the whole key of a seed document. A placement by location puts it into the first listed region. p may be nil.
func SeedKey(p *region.Placement, doc value.Value) (string, error) {
	key, _ := doc.Get(region.KeyField)
	if p == nil {
		return key.Str(), nil
	}
	name, err := p.Target("", doc)
	if err != nil {
		return "", err
	}
	if name == "" && len(p.Here) > 0 {
		name = p.Here[0]
	}
	whole, err := p.Key(name, key.Str(), doc)
	return whole, cmp.Or(err, p.CheckDocument(whole, doc))
}

// place finds the whole key and the region of a document. Its collection may not exist yet.
func (d *seedDocument) place(fab *fabric.Fabric) (err error) {
	if coll, ok := fab.Collection(d.collection); ok && coll.Placement != nil {
		d.storedKey, err = SeedKey(coll.Placement, d.content)
		d.region, _ = region.OfKey(d.storedKey)
	}
	return err
}

// maxSeedRounds ends the search for an order if references between scopes form a cycle.
const maxSeedRounds = 1000

// batchesByScope divides documents into batches of one scope each. A document comes after those of other scopes that it refers to.
func batchesByScope(fab *fabric.Fabric, pending []*seedDocument) (batches [][]*seedDocument) {
	byID := indexSeed(pending)
	var links [][2]*seedDocument
	for _, d := range pending {
		for _, id := range d.references(fab) {
			if target := byID[id]; target != nil {
				links = append(links, [2]*seedDocument{d, target})
			}
		}
	}
	for pass, changed := 0, true; changed && pass < maxSeedRounds; pass++ {
		changed = false
		for _, link := range links {
			d, earliest := link[0], link[1].round
			if d.region != link[1].region {
				earliest++
			}
			d.round, changed = max(d.round, earliest), changed || d.round < earliest
		}
	}
	order := func(a, b *seedDocument) int { return cmp.Or(a.round-b.round, cmp.Compare(a.region, b.region)) }
	slices.SortStableFunc(pending, order)
	start := 0
	for i, d := range pending {
		if i+1 == len(pending) || order(d, pending[i+1]) != 0 {
			batches, start = append(batches, seedBatches(fab, pending[start:i+1])...), i+1
		}
	}
	return batches
}

// indexSeed maps both forms of their ids to documents.
func indexSeed(documents []*seedDocument) map[string]*seedDocument {
	byID := map[string]*seedDocument{}
	for _, d := range documents {
		byID[d.id()], byID[d.collection+"/"+d.storedKey] = d, d
	}
	return byID
}

// sendSeed has the region of a batch insert it, unless the batch is global.
func (r *Runner) sendSeed(ctx context.Context, batch []*seedDocument) error {
	if batch[0].region == "" {
		return nil
	}
	t := &Task{Seed: map[string][]json.RawMessage{}}
	for _, d := range batch {
		t.Seed[d.collection] = append(t.Seed[d.collection], value.AppendJSON(nil, d.content))
	}
	_, err := r.DB.RunIn(ctx, batch[0].region, t)
	return err
}

func (r *Runner) seedRegion(ctx context.Context, seed map[string][]json.RawMessage) error {
	pending, problems, err := findUnseeded(r.Fabric, seed)
	if len(problems) > 0 {
		err = errcode.Fail(errcode.BadParameter, "%s", problems[0].Message)
	}
	if err != nil {
		return err
	}
	return r.transact(ctx, func(tx Tx) error { return r.seedBatch(tx, pending) })
}

// insert leaves an existing document unchanged, and does not bring back a data subject that was erased or has moved.
func (d *seedDocument) insert(tx Tx, scope fabric.Scope) error {
	if d.region != scope.Region {
		return nil // see sendSeed
	}
	v := tx.Storage().View()
	if code := fabric.CodeOf(scope.CheckSubject(v, d.storedKey)); code == fabric.SubjectErased || code == fabric.SubjectMoved {
		return nil
	}
	if _, exists, err := v.Get(d.collection, d.storedKey); err != nil || exists {
		return err
	}
	return tx.Insert(d.collection, d.key, d.content)
}
