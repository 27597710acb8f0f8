package outbox

import (
	"encoding/hex"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// ExpiryCheckInterval is how often a location looks for messages that have expired in an outbox.
const ExpiryCheckInterval = time.Minute

// CountExpired returns how many messages expired before the named subscription handled them, and an id that changes when the count restarts.
func CountExpired(v *fabric.View, log stream.Log, name string) (id string, count int64, err error) {
	coll, exists := v.FindStream(log.Name)
	if !exists || coll.Stream == nil {
		return "", 0, nil
	}
	if !coll.Local { // a replicated stream has a partitioned subscription, which all locations share
		s, err := partition.Lookup(log, name)
		if err != nil || s == nil {
			return "", 0, err
		}
		skipped, err := s.Skipped(v, coll)
		return s.ID, int64(skipped), err
	}
	parked, err := stream.ParkedTable{Log: log, ID: fabric.PositionTable(coll, name)}.Summary(v, coll) // delayed and failed messages are stored separately
	if err != nil {
		return "", 0, err
	}
	err = v.Positions(coll, func(p fabric.Position) bool {
		if p.Name == name {
			count = int64(p.Skipped) + parked.Skipped
		}
		return p.Name < name
	})
	return hex.EncodeToString([]byte(coll.ID())), count, err
}
