package fabric

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// DecodeConflictChange returns the record in the data of a codec.Conflict change, whose entry has a stamp.
func DecodeConflictChange(data []byte, stamp clock.Stamp) (ConflictRecord, error) {
	r, err := decodeConflict(data)
	r.Kept.Stamp = stamp
	return r, err
}

// DecodeIdempotencyChange returns the results in the data of a codec.Idempotency change, whose entry has a stamp, and the time up to
// which they answer a repeat, in Unix milliseconds.
func DecodeIdempotencyChange(data []byte, stamp clock.Stamp) (results []Result, untilMs int64, _ error) {
	r := codec.NewReader("idempotency record", data)
	receipt, untilMs := readResults(&r, stamp)
	return receipt.Results, untilMs, r.Err()
}

// EachDefinition visits the documents of the schema, which Collections omits, until visit returns false.
func (v *View) EachDefinition(visit func(Document) bool) error {
	more := true
	for _, name := range []string{schema.Replicated, schema.Private} {
		if c, exists := v.state.schema.Collection(name); exists && more {
			if err := v.each(c, "", false, func(d Document) bool { more = visit(d); return more }); err != nil {
				return err
			}
		}
	}
	return nil
}
