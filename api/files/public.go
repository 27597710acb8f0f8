package files

import (
	"context"
	"io"
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/publicfiles"
)

// unversionedMaxAge is how many seconds a cache may keep a reply whose address stays the same when the file is replaced.
const unversionedMaxAge = 60

// Address is what the URL of a public file names.
type Address struct {
	Ref
	Size    string // empty for the original
	Version string // the id of the file; empty for the current one
}

// Public is a public file, or one size of it.
type Public struct {
	Info
	MaxAge int  // the seconds for which a cache may keep it
	Shared bool // caches that serve many visitors may keep it too
	// Open returns its bytes. The context must last as long as the reader.
	Open func(ctx context.Context) (io.ReadSeekCloser, error)
}

// Public finds a public file, after api.Request.OpenPublicFile. It makes a size that the cache lacks.
func (f Files) Public(ctx context.Context, a Address, cache *SizeCache) (Public, error) {
	original, declared, err := f.statPublic(ctx, a)
	if err != nil {
		return Public{}, err
	}
	p := Public{Info: original, MaxAge: declared.CacheSeconds(), Shared: api.MayLeaveRegion(f.service, f.call)}
	if a.Version == "" {
		p.MaxAge = min(p.MaxAge, unversionedMaxAge)
	}
	p.Open = func(ctx context.Context) (io.ReadSeekCloser, error) {
		content, err := f.Open(ctx, a.Collection, original)
		return visitorContent{content, f.call}, err
	}
	if a.Size == "" {
		return p, nil
	}
	a.Version = original.ID
	image, err := f.sized(ctx, a, original, declared, cache)
	if err != nil {
		return Public{}, err
	}
	p.Descriptor.Size, p.Type, p.SHA256 = int64(len(image.data)), image.mediaType, image.sha256
	p.Open = func(context.Context) (io.ReadSeekCloser, error) { return visitorContent{image.open(), f.call}, nil }
	return p, nil
}

// statPublic describes the original of a public address.
func (f Files) statPublic(ctx context.Context, a Address) (Info, publicfiles.Declaration, error) {
	info, err := f.StatVersion(ctx, a.Ref, a.Version)
	d := api.PublicFilesOf(f.call, a.Collection) // after the read, so that a file which follows a withdrawal is never shown
	if _, hasSize := d.Sizes[a.Size]; !d.Covers(a.Name) || !hasSize && (a.Size != "" || !d.Originals) {
		return Info{}, d, api.NoPublicFile()
	}
	return info, d, err
}

// PublicError returns what a visitor may learn of an error. Most causes would show which fabrics, collections, documents or data
// subjects exist.
func PublicError(e *api.Error) *api.Error {
	switch e.Code {
	case errcode.FileType, errcode.FileTooLarge, errcode.FileChanged, errcode.RangeNotSatisfiable, api.OutsideRegion:
		return e
	case errcode.SubjectMoving:
		return api.NoPublicFile()
	}
	if e.Status >= http.StatusInternalServerError || e.Status == http.StatusTooManyRequests {
		return e
	}
	return api.NoPublicFile()
}

// visitorContent fails once only the tenant's reserve of egress is left, which parallel downloads could otherwise use up.
type visitorContent struct {
	io.ReadSeekCloser
	call *api.Call
}

func (c visitorContent) Read(p []byte) (int, error) {
	if err := c.call.Work().Tenant.CheckEgressReserve(); err != nil {
		return 0, err
	}
	return c.ReadSeekCloser.Read(p)
}
