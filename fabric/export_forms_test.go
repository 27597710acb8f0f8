package fabric

import (
	"strings"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// These functions write the forms of earlier releases, which stores and logs still hold.

// PrepareWholePromises is Core.PrepareSchema for a change of one collection's promises, which it writes without parts.
func PrepareWholePromises(c *Core, change SchemaChange, wallMs int64) (*Prepared, error) {
	var writes []Write
	_, err := c.PrepareSchema(func(s *schema.Schema) (_ []Write, err error) {
		writes, err = change(s)
		return writes, err // the preparation completes them in place
	}, wallMs)
	if err != nil {
		return nil, err
	}
	for i := range writes {
		extra, _ := writes[i].Document.Get("extra")
		for _, m := range extra.Members() {
			if strings.HasPrefix(m.Name, schema.ExtraPromises+"/") {
				extra = extra.Without(m.Name)
			} else if m.Name == schema.ExtraPromises {
				whole := schema.PromisesOf(map[string]string{m.Name: m.Value.Str()})
				extra = extra.With(m.Name, value.String(whole.Text()))
			}
		}
		writes[i].Document = writes[i].Document.With("extra", extra)
	}
	p := c.begin(wallMs, false)
	p.system = true
	return p, c.prepareInto(p, Transaction{Writes: append(writes, createInternal(p.schema, OwnersCollection)...)})
}

// MakeUnstrippable gives a transaction the log format from which messages cannot be removed.
func MakeUnstrippable(p *Prepared) error {
	p.Strippable = false
	return p.hashBody()
}

// TruncateWithoutData is Core.Truncate with the log entry that makes every location rewrite all records, tombstones included.
func TruncateWithoutData(c *Core, name string, wallMs int64) error {
	coll, _ := c.schema.Collection(name)
	_, err := c.truncations.commit(coll, nil, wallMs)
	return err
}

// IsTruncating reports whether a deferred truncation is still being swept.
func IsTruncating(f *Fabric) bool { return f.Core().truncations.store.Sweeping() }
