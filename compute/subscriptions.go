package compute

import (
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// SubscriptionID identifies a subscription in a fabric. Stream is one of the names of the stream.
type SubscriptionID struct{ Stream, Name string }

// StoredSubscriptions lists the subscriptions whose names have a prefix: this location's own (View.Positions), and those that
// all locations share (partition.Each).
func (e Env) StoredSubscriptions(prefix string) (out []SubscriptionID, err error) {
	v := e.Fabric.View()
	defer func() { _ = v.Close() }()
	for _, coll := range v.Collections() {
		if coll.Stream == nil {
			continue
		}
		add := func(name string) {
			if strings.HasPrefix(name, prefix) {
				out = append(out, SubscriptionID{coll.Name, name})
			}
		}
		err = errors.Join(err, v.Positions(&coll, func(p fabric.Position) bool { add(p.Name); return true }),
			partition.Each(stream.NewLog(e.Fabric, coll.Name, coll.ID()), func(s *partition.Subscription) error { add(s.Name); return nil }))
	}
	return out, err
}
