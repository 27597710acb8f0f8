package query

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/scope/searchcall"
	"github.com/selvedge-db/selvedge/query/distribute"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
)

// keysPerSearch bounds the visible keys in one request.
const keysPerSearch = 16384

var _ rows.Searcher = (*remoteSnapshot)(nil)

// StatisticsScopes implements union.Source.
func (s *scopeSet) StatisticsScopes(c *rows.Collection, scored bool) (names []string, shared bool, err error) {
	var all, visible []region.Region
	for _, info := range s.Regions {
		if all = append(all, info.Region); s.mayHaveRows(c, info.Name) {
			names, visible = append(names, info.Name), append(visible, info.Region)
		}
	}
	if !scored && !distribute.SharesTypos(c, all) {
		names, err = s.Scopes(c)
		return names, false, err
	}
	if refusal := distribute.CheckSharedStatistics(c, visible); refusal != nil {
		return nil, false, queryError(refusal)
	}
	return names, true, s.ListErr
}

// Scatter implements union.Source. The regions of this machine take turns on the reader's processor while the others answer.
func (s *scopeSet) Scatter(names []string, read func(i int, concurrent bool) error) error {
	var local []int
	var others sync.WaitGroup
	failures := make([]error, len(names))
	for i, name := range names {
		remote, ok := s.remotes.Load(name)
		if !ok {
			local = append(local, i)
			continue
		}
		others.Go(func() {
			scattered := &remote.(*remoteSnapshot).scattered
			scattered.Add(1)
			defer scattered.Add(-1)
			failures[i] = read(i, true)
		})
	}
	for _, i := range local {
		if failures[i] = read(i, false); failures[i] != nil {
			break
		}
	}
	if len(local) < len(names) {
		defer s.idle()()
		others.Wait()
	}
	return cmp.Or(failures...)
}

// TermStatistics implements rows.Searcher.
func (r *remoteSnapshot) TermStatistics(c *rows.Collection, x *rows.Index, q rows.TextSearch) (search.Statistics, error) {
	total := search.Statistics{}
	err := r.inChunks(c, searchcall.Text(searchcall.TermStatistics, x, q), q.Visible, func(call searchcall.Request) error {
		reply, err := r.call(RowsRequest{Op: opSearch, Collection: c.Name, Search: &call})
		total.Add(reply.Found.Statistics.Decode())
		return err
	})
	return total, err
}

// Search implements rows.Searcher. The union supplies the statistics, so all chunks use the same.
func (r *remoteSnapshot) Search(c *rows.Collection, x *rows.Index, q rows.TextSearch) ([]search.Hit, error) {
	return r.findHits(c, searchcall.Text(searchcall.Search, x, q), q.Visible)
}

// Nearest implements rows.Searcher.
func (r *remoteSnapshot) Nearest(c *rows.Collection, x *rows.Index, q rows.VectorSearch) ([]search.Hit, error) {
	return r.findHits(c, searchcall.Vector(x, q), q.Visible)
}

// findHits also keeps the documents that the member sends with the hits, which saves a round trip for each.
func (r *remoteSnapshot) findHits(c *rows.Collection, whole *searchcall.Request, visible *rows.Visibility) (hits []search.Hit, err error) {
	documents, room := map[string]item{}, scanPageBytes
	err = r.inChunks(c, whole, visible, func(call searchcall.Request) error {
		for wanted := whole.Limit; wanted > 0 && (call.Ranked || len(hits) < whole.Limit); wanted -= call.Limit {
			if call.Method == searchcall.Search {
				call.Limit = min(wanted, PageRows)
			}
			reply, err := r.call(RowsRequest{Op: opSearch, Collection: c.Name, Search: &call, PageBytes: room})
			for _, i := range reply.Items {
				documents[string(i.Position)], room = i, room-i.size()
			}
			page := reply.Found.Hits
			if hits = append(hits, page.Decode()...); err != nil || len(page) < call.Limit {
				return err
			}
			call.After = page[len(page)-1:]
		}
		return nil
	})
	if r.hitDocuments.Store(c.Name, documents); whole.Ranked {
		slices.SortFunc(hits, search.CompareRank)
	}
	return hits[:min(len(hits), whole.Limit)], err
}

func (r *remoteSnapshot) hitDocument(c *rows.Collection, key string) (rows.Row, bool) {
	latest, _ := r.hitDocuments.Load(c.Name)
	documents, _ := latest.(map[string]item)
	i, found := documents[key]
	return i.row(c), found
}

// inChunks calls send once if all documents are visible, and otherwise for each chunk of the visible keys, in their order.
func (r *remoteSnapshot) inChunks(c *rows.Collection, call *searchcall.Request, visible *rows.Visibility, send func(searchcall.Request) error) error {
	if secret := r.set.secretFrom(r.location); secret != "" {
		return errcode.Fail(errcode.OutsideRegion, "searching %s in region %s could send it values of region %s", c.Name, r.region, secret).
			WithHelp("Search in a query of its own, or name one region in the header " + region.Header + ".")
	}
	if visible == nil {
		return send(*call)
	}
	keys, err := visible.SortedKeys()
	if err != nil {
		return err
	}
	for chunk := range slices.Chunk(keys, keysPerSearch) {
		call.Restricted, call.Keys = true, chunk
		if err := send(*call); err != nil {
			return err
		}
	}
	return nil
}

// search answers a request for statistics or hits, with as many of their documents as fit.
func (s *Scope) search(ctx context.Context, c *rows.Collection, call *searchcall.Request, room int) (reply RowsReply, err error) {
	switch reply.Found, err = call.Run(rows.Searches(s.Snapshot), c, ctx.Err); {
	case errors.Is(err, searchcall.ErrNoIndex):
		return RowsReply{NoIndex: true}, nil
	case errors.Is(err, searchcall.ErrMalformed):
		return reply, errcode.Fail(errcode.BadParameter, "%v", err)
	case err != nil:
		return reply, err
	}
	for _, hit := range reply.Found.Hits {
		row, found, err := s.Get(c, hit.Key)
		i := itemOf(&row)
		if room -= i.size(); !found || room < 0 {
			return reply, err
		}
		reply.Items = append(reply.Items, i)
	}
	return reply, nil
}
