package api

import (
	"bytes"
	"context"
	"io"
	"iter"

	"github.com/selvedge-db/selvedge/api/regionfeed"
)

// Points and messages have no key after which a second page could begin. So a region streams a long export from one snapshot.

const (
	exportFeed RegionFeed[exportRequest, exportChunk] = "export-rows/1"

	exportChunkBytes = 256 << 10
)

type exportRequest struct {
	Collection string
	Page       Page
}

type exportChunk struct {
	Rows []Document
	Last bool
}

// CanStream returns true.
//
// Deprecated: Every member supports Stream.
func (p *PlacedRows) CanStream() bool { return true }

// Hold is HoldResult for rows of a region.
func (p *PlacedRows) Hold(name string) HeldResult { return HoldResult(p.scopes.service, p.call, name) }

// Stream visits a range of a region's rows from one snapshot, wherever the region runs.
func (p *PlacedRows) Stream(ctx context.Context, name string, page Page, visit func(*Document) error) (err error) {
	var source regionfeed.Source[exportChunk]
	held := p.Hold(name)
	p.call.work.Wait(ctx, func() { source, err = exportFeed.Open(ctx, p.scopes.Caller(p.call), name, exportRequest{p.Name, page}) })
	if err != nil {
		return err
	}
	defer source.Close()
	for chunk := (exportChunk{}); err == nil && !chunk.Last; {
		p.call.work.Wait(ctx, func() { chunk, err = source.Next(ctx) })
		for i := 0; err == nil && i < len(chunk.Rows); i++ {
			if err = held.Check(ctx); err == nil {
				err = visit(&chunk.Rows[i])
			}
		}
	}
	return err
}

// exportSource implements regionfeed.Source.
type exportSource struct {
	listing *Listing
	next    func() (exportChunk, error, bool)
	stop    func()
}

func (s *Scopes) serveExport(ctx context.Context, c *Call, r exportRequest) (regionfeed.Source[exportChunk], error) {
	listing, err := s.service.List(ctx, c, r.Collection, r.Page)
	if err != nil {
		return nil, err
	}
	if err := s.service.awaitDurability(ctx, c, false); err != nil {
		listing.Close()
		return nil, err
	}
	source := &exportSource{listing: listing}
	source.next, source.stop = iter.Pull2(source.chunks)
	return source, nil
}

func (e *exportSource) chunks(yield func(exportChunk, error) bool) {
	chunk, size, wanted := exportChunk{}, 0, true
	err := e.listing.Each(context.Background(), func(d *Document) error {
		d.Text = bytes.Clone(d.Text)
		chunk.Rows = append(chunk.Rows, *d)
		if size += len(d.Text); size >= exportChunkBytes {
			if wanted = yield(chunk, nil); !wanted {
				return io.ErrClosedPipe
			}
			chunk, size = exportChunk{}, 0
		}
		return nil
	})
	if chunk.Last = true; wanted {
		yield(chunk, err)
	}
}

func (e *exportSource) Next(ctx context.Context) (exportChunk, error) {
	chunk, err, ok := e.next()
	if !ok { // the reader closes the feed when it has the last chunk
		<-ctx.Done()
		return chunk, ctx.Err()
	}
	return chunk, err
}

func (e *exportSource) Close() {
	e.stop()
	e.listing.Close()
}
