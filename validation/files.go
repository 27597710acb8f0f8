package validation

import (
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/selvedge-db/selvedge/value"
)

// A rule does not see the files of a document. Package fabric/blob has the rest of their format.
const (
	FilesMember  = "_files"
	FileIDPrefix = "file-"

	fileIDDigits = 32
)

// IsFileID reports whether a text has the form of a file's id.
func IsFileID(text string) bool {
	digits, ok := strings.CutPrefix(text, FileIDPrefix)
	return ok && len(digits) == fileIDDigits && strings.Trim(digits, "0123456789abcdef") == ""
}

// IsDescriptor reports whether a value has the form of a file's descriptor.
func IsDescriptor(v value.Value) bool {
	if id, _ := v.Get("id"); !IsFileID(id.Str()) {
		return false
	}
	sum, _ := v.Get("sha256")
	mediaType, _ := v.Get("type")
	number, _ := v.Get("size")
	size, exact := number.Int64()
	return exact && size >= 0 && sum.Kind() == value.KindString && mediaType.Kind() == value.KindString && v.Len() == 4
}

// HasFiles reports whether a document has a descriptor.
func HasFiles(doc value.Value) bool {
	list, _ := doc.Get(FilesMember)
	return slices.ContainsFunc(list.Members(), func(m value.Member) bool { return IsDescriptor(m.Value) })
}

// isClosed reports whether the rule, or one of its alternatives, forbids further members at the top of a document.
func (r *Rule) isClosed() bool {
	seen := map[*jsonschema.Schema]bool{nil: true}
	for queue := []*jsonschema.Schema{r.schema}; len(queue) > 0; queue = queue[1:] {
		s := queue[0]
		if seen[s] {
			continue
		}
		seen[s] = true
		if rest := s.UnevaluatedProperties; s.AdditionalProperties == false || rest != nil && rest.Bool != nil && !*rest.Bool {
			return true
		}
		queue = append(queue, slices.Concat([]*jsonschema.Schema{s.Ref, s.Then, s.Else}, s.AllOf, s.AnyOf, s.OneOf)...)
	}
	return false
}
