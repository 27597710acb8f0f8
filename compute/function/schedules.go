package function

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// Schedules is the collection with one linearizable document {fired} per scheduled function, which holds the last time for
// which a message was published. The document's owning location, the only one that may write it, publishes the messages.
const Schedules = reserved.Schedules

// LastFired returns the last time for which a function's schedule has published a message, as far as this location knows, in Unix milliseconds, or 0.
func LastFired(ctx context.Context, fab *fabric.Fabric, name string) (int64, error) {
	doc, found, err := read(ctx, fab, Schedules, name)
	if err != nil || !found {
		return 0, err
	}
	return decodeFired(doc), nil
}

// LastFiredIn is like LastFired, but reads from a transaction's view.
func LastFiredIn(v *fabric.View, name string) (int64, error) {
	d, found, err := v.Get(Schedules, name)
	if err != nil || !found {
		return 0, err
	}
	doc, err := d.Value()
	return decodeFired(doc), err
}

func decodeFired(doc value.Value) int64 {
	at, _ := doc.Get("fired")
	n, _ := at.Int64()
	return n
}

// SetLastFired returns the write that records the time for which a schedule has fired.
func SetLastFired(name string, at int64) fabric.Write {
	return fabric.NewWrite(fabric.Upsert, Schedules, name, singleField("fired", value.Int(at)))
}

// The values of Function.ScheduleIn.
const (
	Once      = "once"    // one run, which reads all scopes and writes one
	InRegions = "regions" // a run in each region and shard, which sees only that
	// Auto lets each run decide, as the first edition does. It is stored as the empty string.
	Auto = "auto"
)
