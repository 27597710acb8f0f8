package validation

import (
	"slices"
	"strings"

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
