// Package publicfiles has the declaration that makes the files of a collection public, and the rule by which concurrent ones merge.
package publicfiles

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

const (
	defaultMaxAge = 3600
	longestMaxAge = 365 * 24 * 3600
	maxSizes      = 16
	maxEdge       = 4096
	maxNames      = 100
	maxNameBytes  = 255
)

// Cover is the Fit of a size that is cropped to its proportions.
const Cover = "cover"

// Size is a declared size of images. An edge of zero is not limited.
type Size struct {
	Width  int    `json:"width,omitempty"`
	Height int    `json:"height,omitempty"`
	Fit    string `json:"fit,omitempty"` // Cover or empty
}

// Declaration is the property files.public of a collection. The zero value publishes nothing.
type Declaration struct {
	Originals bool            `json:"originals,omitempty"`
	Sizes     map[string]Size `json:"sizes,omitempty"`
	Names     []string        `json:"names,omitempty"` // sorted; empty for all files
	MaxAge    *int            `json:"maxAge,omitempty"`
}

// IsPrivate reports whether the declaration publishes nothing.
func (d Declaration) IsPrivate() bool { return !d.Originals && len(d.Sizes) == 0 }

// Covers reports whether the declaration applies to the files of a name.
func (d Declaration) Covers(name string) bool {
	return len(d.Names) == 0 || slices.ContainsFunc(d.Names, func(pattern string) bool {
		prefix, isPrefix := strings.CutSuffix(pattern, "*")
		return name == pattern || isPrefix && strings.HasPrefix(name, prefix)
	})
}

// CacheSeconds returns how long a cache may keep a reply.
func (d Declaration) CacheSeconds() int {
	if d.MaxAge == nil {
		return defaultMaxAge
	}
	return *d.MaxAge
}

// Text returns the JSON of the declaration. Equal declarations have equal texts.
func (d Declaration) Text() string {
	text, _ := json.Marshal(d) // it has only strings, integers and a boolean
	return string(text)
}

// Parse checks the property files.public. Null publishes nothing.
func Parse(v value.Value) (d Declaration, err error) {
	if v.IsNull() {
		return d, nil
	}
	for _, m := range v.Members() {
		switch m.Name {
		case "originals":
			if d.Originals = m.Value.Bool(); m.Value.Kind() != value.KindBool {
				err = errors.New("files.public.originals: want true or false")
			}
		case "sizes":
			d.Sizes, err = parseSizes(m.Value)
		case "names":
			d.Names, err = parseNames(m.Value)
		case "maxAge":
			seconds, ok := integer(m.Value, 0, longestMaxAge)
			if d.MaxAge = &seconds; !ok {
				err = fmt.Errorf("files.public.maxAge: want a whole number of seconds from 0 to %d", longestMaxAge)
			}
		default:
			err = fmt.Errorf("files.public: %.60q is not known: want sizes, originals, names or maxAge", m.Name)
		}
		if err != nil {
			return Declaration{}, err
		}
	}
	if d.IsPrivate() {
		return Declaration{}, errors.New(`files.public names nothing to publish: want {"originals": true}, sizes as in {"sizes": {"thumb": {"width": 320}}}, or both`)
	}
	return d, nil
}

func integer(v value.Value, least, most int64) (int, bool) {
	n, whole := v.Int64()
	return int(n), v.Kind() == value.KindNumber && whole && n >= least && n <= most
}

func parseNames(v value.Value) (names []string, err error) {
	for _, item := range v.Items() {
		names = append(names, item.Str())
	}
	if len(names) == 0 || len(names) > maxNames || slices.ContainsFunc(names, func(name string) bool {
		return name == "" || len(name) > maxNameBytes || strings.Contains(strings.TrimSuffix(name, "*"), "*")
	}) {
		return nil, fmt.Errorf(`files.public.names: want 1 to %d names of files, each with at most a final *, as in ["cover", "photo-*"]`, maxNames)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

var sizeName = regexp.MustCompile(`^[A-Za-z0-9][\w-]{0,31}$`)

func parseSizes(v value.Value) (map[string]Size, error) {
	if v.Kind() != value.KindObject || v.Len() > maxSizes {
		return nil, fmt.Errorf(`files.public.sizes: want at most %d sizes by name, as in {"thumb": {"width": 320}}`, maxSizes)
	}
	sizes := map[string]Size{}
	for _, m := range v.Members() {
		if !sizeName.MatchString(m.Name) {
			return nil, fmt.Errorf("files.public.sizes: %.60q is no name of a size: want up to 32 letters, digits, _ and -, the first a letter or digit", m.Name)
		}
		size, err := parseSize(m.Value)
		if err != nil {
			return nil, fmt.Errorf("files.public.sizes.%s: %w", m.Name, err)
		}
		sizes[m.Name] = size
	}
	return sizes, nil
}

func parseSize(v value.Value) (s Size, err error) {
	for _, m := range v.Members() {
		pixels, isEdge := integer(m.Value, 1, maxEdge)
		switch {
		case m.Name == "fit" && m.Value.Str() == Cover:
			s.Fit = Cover
		case m.Name == "fit" && m.Value.Str() == "contain":
		case m.Name == "fit":
			return s, errors.New("fit: want contain or cover")
		case m.Name != "width" && m.Name != "height":
			return s, fmt.Errorf("%.60q is not known: want width, height or fit", m.Name)
		case !isEdge:
			return s, fmt.Errorf("%s: want a whole number of pixels from 1 to %d", m.Name, maxEdge)
		case m.Name == "width":
			s.Width = pixels
		default:
			s.Height = pixels
		}
	}
	switch {
	case cmp.Or(s.Width, s.Height) == 0:
		return s, errors.New(`want a width, a height or both, as in {"width": 320}`)
	case s.Fit == Cover && min(s.Width, s.Height) == 0:
		return s, errors.New("fit cover needs both a width and a height")
	}
	return s, nil
}
