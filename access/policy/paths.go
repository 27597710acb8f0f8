package policy

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// A role's rule for a collection can restrict fields: "hide" lists those that the caller cannot read, and "change" the only ones that
// it may write. This file parses the paths in both lists.

// subscripts matches the brackets at the end of a name, as in addresses[*] and addresses[0].
var subscripts = regexp.MustCompile(`(\[[^\[\]]*\])+$`)

// fieldPath is the interpretation of a field name in a role.
type fieldPath struct {
	path            value.Path // without brackets, and cut before a wildcard
	hasBrackets     bool       // it has brackets, such as [*] or []
	selectsElements bool       // it has an index or a filter in brackets
	wildcard        bool       // it has the name *
}

// readFieldPath interprets a path in the syntax of queries. A name between backticks is taken literally.
func readFieldPath(text string, literal value.Path) fieldPath {
	var f fieldPath
	for _, name := range literal {
		if !strings.Contains(text, "`"+name+"`") {
			if name == "*" || name == "**" {
				f.wildcard = true
				break
			}
			brackets := subscripts.FindString(name)
			f.selectsElements = f.selectsElements || strings.Trim(brackets, "[*]") != ""
			f.hasBrackets = f.hasBrackets || brackets != ""
			if name = strings.TrimSuffix(name, brackets); name == "" {
				continue
			}
		}
		f.path = append(f.path, name)
	}
	return f
}

// parseHide parses the fields of "hide". Paths pass through arrays, so it drops [*], also from
// the stored text, which lets earlier versions hide the field too. A path that cannot be
// honoured is a defect and hides more than it names. The literal paths go into f, and the
// paths derived from brackets and wildcards are returned.
func (p *parser) parseHide(v value.Value, f *fieldRules) (derived []value.Path, stored value.Value) {
	systemFields := []string{"_key", "_id", "_rev", "_from", "_to"}
	literals, v := p.paths(v, systemFields...)
	texts := slices.Clone(v.Items())
	for i, literal := range literals {
		text := texts[i].Str()
		parsed := readFieldPath(text, literal)
		f.hide = append(f.hide, literal)
		switch {
		case parsed.wildcard || len(parsed.path) == 0:
			f.addDefect(p, "%q has a wildcard, which a role cannot match; name each field, or the object that holds them", text)
		case parsed.selectsElements:
			f.addDefect(p, "%q picks elements of an array, but a field is hidden in all of them or in none; write %q", text, parsed.path.String())
		case parsed.hasBrackets && slices.Contains(systemFields, parsed.path[0]):
			f.addDefect(p, "%q belongs to the document itself and is not allowed here", parsed.path[0])
		case parsed.hasBrackets:
			texts[i] = value.String(parsed.path.String())
		}
		if len(parsed.path) == 0 {
			f.hidesAll = true
		} else if !parsed.path.Equal(literal) {
			derived = append(derived, parsed.path)
		}
	}
	return derived, value.Array(texts...)
}

// parseChange reads the fields of "change". A path with brackets or a wildcard is a defect: it allows no change.
func (p *parser) parseChange(v value.Value, f *fieldRules) value.Value {
	f.change, v = p.paths(v, "_key", "_id", "_rev")
	for i, literal := range f.change {
		text := v.Items()[i].Str()
		if read := readFieldPath(text, literal); read.hasBrackets || read.wildcard {
			f.addDefect(p, "%q has brackets or a wildcard; name a field, or a whole array", text)
		}
	}
	return v
}

// addDefect records a restriction that cannot work as written. Unlike a parse error, it does not keep a stored role from loading.
func (f *fieldRules) addDefect(p *parser, format string, args ...any) {
	f.defects = append(f.defects, p.path+": "+fmt.Sprintf(format, args...))
}
