package site

import (
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/errcode"
)

// MaxHandlers limits the handlers of a site, because each visit reads all of them.
const MaxHandlers = 32

// Options say what answers the paths that have no file. They are part of the head, so they switch together with the files.
type Options struct {
	Fallback string            `json:"fallback,omitempty"` // the page of a single-page application
	Handlers map[string]string `json:"handlers,omitempty"` // names of public functions, by the path at which they are mounted
}

// IsZero reports whether no option is set.
func (o Options) IsZero() bool { return o.equal(Options{}) }

func (o Options) equal(other Options) bool {
	return o.Fallback == other.Fallback && maps.Equal(o.Handlers, other.Handlers)
}

// Check refuses options that could have no effect in a site with these files.
func (o Options) Check(files Manifest) error {
	if _, found := files[o.Fallback]; o.Fallback != "" && !found {
		return errcode.Fail(errcode.BadParameter, "the fallback %s is not a file of the site: want a path such as index.html", errcode.Quote(o.Fallback))
	}
	if o.Fallback != "" && o.Handlers["/"] != "" {
		return errcode.Fail(errcode.BadParameter, "the handler at / leaves no path for the fallback: mount it at a path such as /api, or remove the fallback")
	}
	if len(o.Handlers) > MaxHandlers {
		return errcode.Fail(errcode.BadParameter, "the site has %d handlers, at most %d are possible", len(o.Handlers), MaxHandlers)
	}
	for _, mount := range slices.Sorted(maps.Keys(o.Handlers)) {
		rest, absolute := strings.CutPrefix(mount, "/")
		if !absolute || rest != "" && CheckPath(rest) != nil || strings.ContainsAny(rest, "*:?#%") {
			return errcode.Fail(errcode.BadParameter, "a handler cannot be mounted at %s: want / or a path such as /api, without a pattern or a final slash", errcode.Quote(mount))
		}
		if CheckPath(o.Handlers[mount]) != nil {
			return errcode.Fail(errcode.BadParameter, "the handler at %s needs the name of a public function", errcode.Quote(mount))
		}
	}
	return nil
}

// Options returns the options of the site. The caller must not change them.
func (s *Site) Options() Options { return s.head.Options }

// Handler returns the function with the longest mount that contains the path, or "". For a GET or HEAD, files come first.
func (s *Site) Handler(a Address, isRead bool) (function string) {
	longest := 0
	for mount, name := range s.head.Options.Handlers {
		if len(mount) > longest && (mount == "/" || strings.HasPrefix(a.Path+"/", mount+"/")) {
			function, longest = name, len(mount)
		}
	}
	if file, isFolder := s.find(a.Path); isRead && (file != "" || isFolder) {
		return ""
	}
	return function
}
