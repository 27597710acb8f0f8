package outbox

import (
	"cmp"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
)

// The global streams of a pipeline record no data subjects, so an erasure cannot search them. It waits until those from before it are gone.

// Holdup says which of some global streams has a message that may derive from a read up to a time, or returns "".
func Holdup(parent *fabric.Fabric, streams []string, untilMs int64) (reason string, err error) {
	v := parent.View()
	defer func() { err = cmp.Or(err, v.Close()) }()
	for _, name := range streams {
		coll, exists := v.FindStream(name)
		if !exists || coll.Stream == nil {
			continue
		}
		found := false
		err := stream.EachBatch(v, coll, 0, math.MaxUint64, func(_ uint64, messages []delivery.Message) bool {
			found = slices.ContainsFunc(messages, func(m delivery.Message) bool { return originMs(&m) <= untilMs })
			return !found
		})
		if err != nil {
			return "", err
		}
		if found {
			return "the global stream " + name + " has messages that may have values of the data subject: " +
				"let them expire, or drop the stream and deploy its pipeline or function again", nil
		}
	}
	return "", nil
}

// originMs returns when the values of a message were first stored. A postponed request and an answer have the id of their request.
// A fault can quote a message of any age.
func originMs(m *delivery.Message) int64 {
	if m.Tag.Fault {
		return 0
	}
	ms := m.Stamp.Time.Millis()
	for _, id := range []string{property(m, idProperty), string(m.Key)} {
		if id == "" {
			continue
		}
		if stamp, _, err := stream.ParseMessageID(id); err == nil {
			ms = min(ms, stamp.Time.Millis())
		}
	}
	return ms
}
