package api

import (
	"strings"

	"github.com/selvedge-db/selvedge/internal/edition"
)

// Has reports whether a default has its later form in the fabric of the call.
func (c *Call) Has(d edition.Default) bool { return c.Fabric.Edition().Has(d) }

// Has is Call.Has for the fabric of the collection.
func (p *PlacedRows) Has(d edition.Default) bool { return p.call.Has(d) }

// Refuse turns the warnings about a request into an error if the fabric of the call has that default.
func (c *Call) Refuse(d edition.Default, warnings ...string) error {
	if len(warnings) == 0 {
		return nil
	}
	return RefuseIn(c.Fabric.Edition(), d, warnings...)
}

// RefuseIn is Call.Refuse for a fabric that does not exist yet.
func RefuseIn(e edition.Edition, d edition.Default, warnings ...string) error {
	if len(warnings) == 0 || !e.Has(d) {
		return nil
	}
	return Fail(BadParameter, "%s", strings.Join(warnings, "; ")).WithHelp("Nothing was changed. Correct the request as the message says.")
}
