package api

import (
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/value"
)

// follower is the source of a change feed. An ordinary feed yields changes as this location applies them. An ordered feed (consistency
// level "stable") yields them in one global order once all locations have them, so one silent location holds it up.
type follower interface {
	Next(ctx context.Context) (fabric.Message, error)
}

// silenceThresholdMs is how long a location must be silent to be reported as delaying ordered feeds.
const silenceThresholdMs = replication.MaxIdleAgeMs

// HeldUpBy lists the silent locations for which an ordered feed, or one over regions, is waiting.
func (s *Service) HeldUpBy(ctx context.Context, c *Call, f *Feed) []string {
	if f.span != nil {
		return f.span.silentMembers()
	}
	if f.ordered == nil {
		return nil
	}
	cancelled, cancel := context.WithCancel(ctx)
	cancel() // a cancelled context makes Await check without waiting
	var unmet *replication.Unmet
	if errors.As(s.planet.Await(cancelled, c.Tenant, c.FabricName, replication.Want{Fresh: true, AgeMs: silenceThresholdMs}), &unmet) {
		return unmet.Locations
	}
	return nil
}

// Position returns a token that resumes an ordered feed after the last log entry that it has sent or skipped. It is "" for other feeds of one scope.
func (f *Feed) Position() string {
	if f.span != nil {
		return f.Token()
	}
	if f.ordered == nil {
		return ""
	}
	return f.memberships.Mark(f.ordered.Token()) // adds a digest of the attributes that the reader's roles look up
}

// appendOperations appends the operations of a transaction on a document, as JSON.
func appendOperations(dst []byte, all []fabric.Operation) []byte {
	for i := range all {
		op, separator := &all[i], byte(',')
		if i == 0 {
			separator = '['
		}
		path := make([]value.Value, len(op.Path))
		for i, name := range op.Path {
			path[i] = value.String(name)
		}
		members := []value.Member{{Name: "type", Value: value.String(op.Type)}, {Name: "path", Value: value.Array(path...)}}
		if !op.NoValue {
			members = append(members, value.Member{Name: "value", Value: op.Value})
		}
		dst = value.AppendJSON(append(dst, separator), value.Object(members...))
	}
	return append(dst, ']')
}
