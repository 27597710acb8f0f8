package site

import (
	"cmp"
	"io"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"strings"
	"time"
)

// A fabric can host a static website, which this package calls a site. It is served under a path of the database server, or under a host
// name of its own. In the first case it shares its origin with the admin console, so its pages are sandboxed.

// Prefix begins the paths of websites on the database server's own host name: /_site/TENANT/FABRIC/PATH.
const Prefix = "/_site/"

// sandboxPolicy gives a page an opaque origin. With allow-same-origin it could read the console's credentials. A popup may leave the sandbox,
// as a payment provider's must; the same-origin policy still keeps the page out of it.
const sandboxPolicy = "sandbox allow-scripts allow-forms allow-modals allow-downloads allow-pointer-lock allow-popups allow-popups-to-escape-sandbox"

// Address is what a request for a static file names.
type Address struct {
	Tenant, Fabric string // an empty tenant is the one that operates the installation
	Path           string // empty, or with a leading slash
	OwnOrigin      bool   // the host serves nothing but this site
}

// ParsePath reads a path that begins with Prefix.
func ParsePath(p string) (a Address, ok bool) {
	if p, ok = strings.CutPrefix(p, Prefix); ok {
		a.Tenant, p, _ = strings.Cut(p, "/")
		a.Fabric, _, _ = strings.Cut(p, "/")
		a.Path = p[len(a.Fabric):]
	}
	return a, ok
}

// ParseHost reads the host name FABRIC.DOMAIN or FABRIC--TENANT.DOMAIN. One label lets one wildcard certificate cover all sites.
func ParseHost(host, domain string) (a Address, ok bool) {
	label, rest, _ := strings.Cut(host, ".")
	if domain == "" || rest != domain {
		return a, false
	}
	a.Fabric, a.Tenant, _ = strings.Cut(label, "--")
	a.OwnOrigin = true
	return a, true
}

// SetHeaders sets the headers that every reply for the address needs, errors and redirects included.
func (a Address) SetHeaders(h http.Header) {
	if !a.OwnOrigin {
		h.Set("Content-Security-Policy", sandboxPolicy)
	}
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Access-Control-Allow-Origin", "*") // a sandboxed page loads its modules and fonts across origins
	h.Set("Cache-Control", "no-cache")
}

// Serve answers a GET or HEAD. It reports false and writes nothing if the site has neither the file nor a 404.html.
func (s *Site) Serve(w http.ResponseWriter, r *http.Request, a Address) bool {
	const index, notFound = "index.html", "404.html"
	name, h := strings.TrimPrefix(a.Path, "/"), w.Header()
	if strings.HasSuffix(a.Path, "/") {
		name += index
	}
	if f, found := s.Files[name]; found {
		h.Set("Content-Type", contentType(name))
		h.Set("Etag", `"`+f.SHA256+`"`)
		// Ignore multiple ranges. Files are stored in chunks, and each of thousands of one-byte ranges could load a whole chunk.
		if strings.Contains(r.Header.Get("Range"), ",") {
			r = r.Clone(r.Context())
			r.Header.Del("Range")
		}
		http.ServeContent(w, r, "", time.Time{}, s.open(r.Context(), f))
		return true
	}
	if _, isFolder := s.Files[(a.Path + "/" + index)[1:]]; isFolder { // relative links need the slash
		target := url.URL{Path: "./" + path.Base(a.Fabric+a.Path) + "/", RawQuery: r.URL.RawQuery}
		h.Set("Location", target.String())
		w.WriteHeader(http.StatusFound)
		return true
	}
	f, found := s.Files[notFound]
	if !found {
		return false
	}
	h.Set("Content-Type", contentType(notFound))
	h.Set("Content-Length", strconv.FormatInt(f.Size, 10))
	w.WriteHeader(http.StatusNotFound)
	if r.Method != http.MethodHead {
		_, _ = io.Copy(w, s.open(r.Context(), f)) // the client notices a short body
	}
	return true
}

func contentType(name string) string {
	media := cmp.Or(mediaTypes[strings.ToLower(path.Ext(name))], "application/octet-stream")
	if strings.HasPrefix(media, "text/") {
		return media + "; charset=utf-8"
	}
	return media
}

// mediaTypes is fixed, because the tables of operating systems differ and all locations must answer alike.
var mediaTypes = map[string]string{
	".html": "text/html", ".htm": "text/html", ".css": "text/css", ".js": "text/javascript", ".mjs": "text/javascript", ".cjs": "text/javascript",
	".txt": "text/plain", ".md": "text/markdown", ".csv": "text/csv", ".ics": "text/calendar", ".vtt": "text/vtt",

	".json": "application/json", ".map": "application/json", ".geojson": "application/geo+json", ".webmanifest": "application/manifest+json",
	".xml": "application/xml", ".rss": "application/rss+xml", ".atom": "application/atom+xml", ".xhtml": "application/xhtml+xml",
	".wasm": "application/wasm", ".pdf": "application/pdf", ".zip": "application/zip", ".gz": "application/gzip",

	".svg": "image/svg+xml", ".png": "image/png", ".jpg": "image/jpeg", ".jpeg": "image/jpeg", ".gif": "image/gif",
	".webp": "image/webp", ".avif": "image/avif", ".ico": "image/x-icon", ".bmp": "image/bmp",

	".woff": "font/woff", ".woff2": "font/woff2", ".ttf": "font/ttf", ".otf": "font/otf",

	".mp3": "audio/mpeg", ".m4a": "audio/mp4", ".ogg": "audio/ogg", ".wav": "audio/wav", ".flac": "audio/flac",
	".mp4": "video/mp4", ".webm": "video/webm", ".mov": "video/quicktime", ".glb": "model/gltf-binary", ".gltf": "model/gltf+json",
}
