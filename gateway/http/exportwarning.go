package http

import (
	"bytes"

	"github.com/selvedge-db/selvedge/validation"
	"github.com/selvedge-db/selvedge/value"
)

const (
	warningHeader     = "Selvedge-Warning"
	lacksFilesWarning = "the export describes files in _files, but lacks their bytes: use selvedge export to get them"
)

// describesFiles reports whether the JSON of a row has descriptors. It parses only rows that mention their member.
func describesFiles(row []byte) bool {
	if !bytes.Contains(row, []byte(validation.FilesMember+`":{"`)) {
		return false
	}
	doc, err := value.Parse(row, value.Limits{Bytes: len(row)})
	return err == nil && validation.HasFiles(doc)
}
