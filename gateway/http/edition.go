package http

import (
	"math"
	"net/http"

	"github.com/selvedge-db/selvedge/api/editions"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/value"
)

// edition reads the member edition. It returns absent if there is none.
func (f *fields) edition(absent edition.Edition) edition.Edition {
	if given, _ := f.of.Get("edition"); given.IsNull() && absent != 0 {
		return absent
	}
	e := edition.Edition(f.integer("edition", 0, 0, math.MaxInt32))
	if err := e.Check(); err != nil {
		f.fail("edition: %v", err)
	}
	return e
}

func (q *request) raiseEdition() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	for _, m := range body.Members() { // a misspelt dryRun must not raise the edition
		if m.Name != "edition" && m.Name != "dryRun" {
			f.fail("there is no member %s: want edition and dryRun", quote(m.Name))
		}
	}
	from, to, dryRun := q.call.Fabric.Edition(), f.edition(0), f.flag("dryRun", false)
	if f.err != nil {
		return f.err
	}
	changes, err := editions.Preview(q.ctx, q.server.service, &q.call, to)
	if err == nil && !dryRun {
		err = editions.Raise(q.ctx, &q.call, to)
	}
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Object(member("from", value.Int(int64(from))), member("edition", value.Int(int64(to))), member("changes", each(changes, editionChangeValue))))
}

func editionChangeValue(c *editions.Change) value.Value {
	row, when := c.Default.Row(), "now"
	if row.Stored {
		when = "deploy"
	}
	out := value.Object(str("row", row.Name), str("when", when), str("text", c.Text))
	if c.Name != "" {
		out = out.With("kind", value.String(c.Kind)).With("name", value.String(c.Name))
	}
	return out
}
