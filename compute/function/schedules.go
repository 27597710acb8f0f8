package function

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// Schedules holds a strong document {fired} per scheduled function, with the last time that was published. The document's
// home, the one location that may write it, publishes the messages.
const Schedules = reserved.Schedules

// Fired returns the last published time of a function's schedule that is known here, in Unix
// milliseconds, or 0.
func Fired(ctx context.Context, fab *fabric.Fabric, name string) (int64, error) {
	doc, found, err := read(ctx, fab, Schedules, name)
	if err != nil || !found {
		return 0, err
	}
	return fired(doc), nil
}

// FiredIn is Fired in a transaction.
func FiredIn(v *fabric.View, name string) (int64, error) {
	d, found, err := v.Get(Schedules, name)
	if err != nil || !found {
		return 0, err
	}
	doc, err := d.Value()
	return fired(doc), err
}

func fired(doc value.Value) int64 {
	at, _ := doc.Get("fired")
	n, _ := at.Int64()
	return n
}

// Fire returns the write that records a published time.
func Fire(name string, at int64) fabric.Write {
	return fabric.NewWrite(fabric.Upsert, Schedules, name, singleField("fired", value.Int(at)))
}
