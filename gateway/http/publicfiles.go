package http

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/files"
	"github.com/selvedge-db/selvedge/gateway/http/peer"
)

// uncachedPiece precedes the Cache-Control of a piece, until fileRelay has joined the pieces. Any visitor can ask for a piece, which a
// shared cache would take for the whole file.
const uncachedPiece = "no-store, "

func (r *route) readsPublicFile() bool { return r != nil && r.ID == "getPublicFile" }

func (q *request) getPublicFile() error {
	if err := q.api.OpenPublicFile(); err != nil {
		return err
	}
	f := fileOf(q)
	f.ref.Key = q.api.Target.Key // with its shard
	download, err := q.query.flag("download", false)
	if err != nil {
		return err
	}
	public, err := f.verbs.Public(q.ctx, files.Address{Ref: f.ref, Size: q.path.at(4), Version: q.query.get("version")}, q.server.sizes)
	if err != nil {
		return err
	}
	return f.sendContent(public.Info, public.Open, func(h http.Header) {
		describeFile(h, public.Info, download, false)
		audience := "private"
		if public.Shared {
			audience = "public"
		}
		control := fmt.Sprintf("%s, max-age=%d, must-revalidate", audience, public.MaxAge)
		if q.header(peer.PieceHeader) != "" {
			control = uncachedPiece + control
		}
		h.Set("Cache-Control", control)
		h.Set("Cross-Origin-Resource-Policy", "cross-origin")
		delete(h, sessionHeader)
	})
}

// publicFileError returns the error for a visitor, and adapts the headers of its reply. An <img> knows nothing of regions, so it is
// redirected to a member.
func (q *request) publicFileError(cause *api.Error, h http.Header) *api.Error {
	e := *files.PublicError(cause)
	h.Set("Cache-Control", "no-store") // the file may arrive in a moment
	delete(h, sessionHeader)
	delete(h, "X-Gdn-Region") // it would tell whether a shard has the document
	if e.Code == api.OutsideRegion && len(e.URLs) > 0 {
		e.Status = http.StatusTemporaryRedirect
		h.Set("Location", strings.TrimSuffix(e.URLs[0], "/")+q.hr.URL.RequestURI())
	}
	return &e
}
