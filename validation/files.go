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
	// NotCopiedID replaces the id in the copy of another document's descriptor. Such an entry has no bytes.
	NotCopiedID = "not-copied"

	fileIDDigits = 32
)

// IsFileID reports whether a text has the form of a file's id.
func IsFileID(text string) bool {
	digits, ok := strings.CutPrefix(text, FileIDPrefix)
	return ok && len(digits) == fileIDDigits && strings.Trim(digits, "0123456789abcdef") == ""
}

// IsDescriptor reports whether a value has the form of a file's descriptor.
func IsDescriptor(v value.Value) bool {
	id, _ := v.Get("id")
	return IsFileID(id.Str()) && describesContent(v)
}

// IsNotCopied reports whether a value describes a file that was copied without its bytes.
func IsNotCopied(v value.Value) bool {
	id, _ := v.Get("id")
	return id.Str() == NotCopiedID && describesContent(v)
}

// ListsFiles reports whether a document describes a file, with or without bytes.
func ListsFiles(doc value.Value) bool {
	list, _ := doc.Get(FilesMember)
	return slices.ContainsFunc(list.Members(), func(m value.Member) bool { return IsDescriptor(m.Value) || IsNotCopied(m.Value) })
}

func describesContent(v value.Value) bool {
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
