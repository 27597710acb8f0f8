package subject

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/region"
)

// `selvedge collection copy` multiplies the shards of a collection, so the rows of s1of2:ana get the names s1of4:ana and s3of4:ana.
// The parent's schema says so at every location before the copy reads a row. An erasure that knows of the copy closes all those
// names. The new shards inherit the records of the earlier erasures.

// lineage is what copies of collections mean for the subjects of one shard.
type lineage struct {
	shards      []string             // this one, those from which its rows came, and those to which their rows went
	collections []string             // the keys of the sources and targets
	unsharded   []*fabric.Collection // the sources that no erasure reaches

	droppedUnsharded []string // the keys of such sources that were dropped
}

func lineageOf(parent *schema.Schema, shard string) lineage {
	origins := []string{shard}
	for _, d := range parent.Definitions() {
		for _, count := range schema.ParseFormerShards(d.Option(schema.ExtraFormerShards)) {
			if d.Placement.Includes(shard) {
				origins = append(origins, schema.FormerShard(shard, count))
			}
		}
	}
	l := lineage{shards: slices.Clone(origins)}
	for key, d := range parent.Definitions() {
		sourceKey := d.Option(schema.ExtraCopyOf)
		if sourceKey == "" {
			continue
		}
		l.collections = append(l.collections, key, sourceKey)
		for _, count := range schema.ParseFormerShards(d.Option(schema.ExtraFormerShards)) {
			for i := range d.Placement.Shards {
				if heir := region.ShardName(i+1, d.Placement.Shards); slices.Contains(origins, schema.FormerShard(heir, count)) {
					l.shards = append(l.shards, heir)
				}
			}
		}
		name, _, _ := strings.Cut(sourceKey, "/")
		if source, ok := parent.Collection(name); ok && source.Key() == sourceKey && source.Placement == nil {
			if abandoned := d.Dropped && !source.ReadOnly; !abandoned && slices.ContainsFunc(origins, d.Placement.Includes) {
				l.unsharded = append(l.unsharded, source)
			}
		} else if parent.Definition(sourceKey) == nil && slices.ContainsFunc(origins, d.Placement.Includes) {
			l.droppedUnsharded = append(l.droppedUnsharded, sourceKey)
		}
	}
	slices.Sort(l.shards)
	l.shards = slices.Compact(l.shards)
	return l
}

// coverCopiedCollections erases a subject under the names that copies have given it, and adds those to the receipt.
func (m *Member) coverCopiedCollections(ctx context.Context, q EraseRequest, receipt *Receipt) error {
	shard, id, _ := strings.Cut(q.Subject, ":")
	if _, isShard := region.CutShard(shard); !isShard {
		return nil
	}
	parent := m.Fabric.Scope.Parent()
	if parent == nil || !parent.Here() {
		receipt.add(pendingReceipt(q.Subject, "the definitions of the fabric have not reached this location yet"))
		return nil
	}
	l := lineageOf(parent.Schema(), shard)
	others := slices.DeleteFunc(l.shards, func(name string) bool { return name == shard })
	receipts := make([]Receipt, len(others))
	var all sync.WaitGroup
	for i, other := range others {
		name := other + ":" + id
		all.Go(func() {
			receipts[i] = m.eraseOtherName(ctx, Erasure{Link: LinkTo(name), Name: name, Now: q.Now, OnlyIn: l.collections})
		})
	}
	all.Wait()
	for _, r := range receipts {
		receipt.add(r)
	}
	v := parent.View()
	defer func() { _ = v.Close() }()
	source, err := firstWithDocuments(v, l.unsharded, id)
	if source != "" {
		receipt.add(pendingReceipt(q.Subject, sourceProblem(source)))
	}
	return err
}

func (m *Member) eraseOtherName(ctx context.Context, e Erasure) Receipt {
	closing, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	c := m.newChainErasure(e.Now)
	switch p, err := callRegion[Part](closing, m, e.Region, closeMethod, e); {
	case isRegionDropped(err): // the receipt covers what it has left
	case err != nil:
		return pendingReceipt(e.Name, redactError(err))
	case p.State == Pending:
		return pendingReceipt(e.Name, cmp.Or(p.Problem,
			"the name in "+e.Region+" also has data in a stream, a time series or a collection that was not copied: if it is the same person's, erase that name too"))
	default:
		c.seen[e.Region] = p.Seen
	}
	return c.receipt(ctx, e.Link)
}

func pendingReceipt(name, problem string) Receipt {
	return Receipt{Regions: []Part{{Link: LinkTo(name), State: Pending, Problem: problem}}}
}

func (r *Receipt) add(other Receipt) {
	r.Complete, r.Regions = r.Complete && other.Complete, append(r.Regions, other.Regions...)
	maps.Copy(r.Seen, other.Seen)
}

// firstWithDocuments names a collection that has documents under a name, or returns "".
func firstWithDocuments(v *fabric.View, collections []*fabric.Collection, name string) (string, error) {
	for _, c := range collections {
		found := false
		if err := eachDocumentKey(v, c, name, func(string) error { found = true; return errStopScan }); found {
			return c.Name, nil
		} else if err != nil {
			return "", err
		}
	}
	return "", nil
}

// exceeds reports whether an erasure would remove documents, messages or points outside Erasure.OnlyIn.
func (s *State) exceeds(e Erasure) (bool, error) {
	if len(e.OnlyIn) == 0 {
		return false, nil
	}
	others := slices.DeleteFunc(placedCollections(s.view), func(c *fabric.Collection) bool { return slices.Contains(e.OnlyIn, c.Key()) })
	if name, err := firstWithDocuments(s.view, others, e.Name); name != "" || err != nil {
		return true, err
	}
	for _, c := range s.view.Ground().Schema.All() {
		if found, err := hasMessagesOrPoints(s.view, c, e.Name); found || err != nil {
			return true, err
		}
	}
	return false, nil
}

// hasMessagesOrPoints leaves out the events of collections, which repeat their documents.
func hasMessagesOrPoints(v *fabric.View, c *fabric.Collection, name string) (bool, error) {
	switch {
	case c.Placement == nil:
	case c.Stream != nil && c.Publisher.Name == "":
		latest, err := latestMessages(v, c, name)
		return len(latest) > 0, err
	case c.Series != nil:
		points, err := v.Points(c)
		if err != nil {
			return false, err
		}
		series, err := points.SelectSeries(func(_ int, key string) bool { return isOf(name, key) })
		return len(series) > 0, err
	}
	return false, nil
}

// inherit stores the erasures of a former shard. This shard has never had those names, so it has nothing to purge.
func (m *Member) inherit(ctx context.Context, list []ClosedRecord) (struct{}, error) {
	return struct{}{}, m.commit(ctx, func(s *State) (*fabric.Transaction, error) {
		var writes []fabric.Write
		for _, closed := range list {
			r, err := s.record(closed.Record)
			if err != nil {
				return nil, err
			}
			if r.rev == "" && !closed.Moved {
				writes = append(writes, purgedRecord(closed.Record, closed.ClosedMs, Confirmation{}).write())
			}
		}
		if writes == nil {
			return nil, nil
		}
		return &fabric.Transaction{Writes: writes, IgnoreSubjects: true}, nil
	})
}
