package erasure

import (
	"bytes"
	"context"
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// busyConsumer implements subject.Member.BusyConsumer. After a move, a trigger or pipeline in the source could not write the subject's rows.
func busyConsumer(ctx context.Context, f *fabric.Fabric, subject string, withEvents bool) (reason string, err error) {
	v := f.View()
	defer func() { err = errors.Join(err, v.Close()) }()
	name := []byte(subject)
	isOfSubject := func(key []byte) bool {
		at := bytes.Index(key, name)
		if at < 0 || at > 0 && key[at-1] != ' ' { // the key of a fired timer has its id in front
			return false
		}
		found, _ := region.SubjectOf(string(key[at:]))
		return found == subject
	}
	for _, coll := range v.Ground().Schema.All() {
		isEvents := coll.Publisher.Name != ""
		if coll.Stream == nil {
			continue
		}
		err = partition.Each(stream.NewLog(f, coll.Name, coll.ID()), func(s *partition.Subscription) error {
			consumer := serverConsumer(s)
			if consumer == "" || reason != "" || isEvents && !withEvents && s.Spec.Pipeline == "" {
				return nil
			}
			found, unhandled, err := s.Search(ctx, v, coll, isOfSubject)
			if err == nil && !unhandled {
				unhandled, err = awaitsState(f, v, s, subject, found, isEvents)
			}
			if unhandled {
				reason = consumer + " has not finished with its messages"
			}
			return err
		})
		if reason != "" || err != nil {
			break
		}
	}
	return reason, err
}

// awaitsState reports whether a move must wait for what a consumer has stored. found says that its stream still has messages of the subject.
func awaitsState(f *fabric.Fabric, v *fabric.View, s *partition.Subscription, subject string, found, isEvents bool) (bool, error) {
	matters := found && !isEvents
	if !matters && s.Spec.Pipeline != "" {
		holding, err := pipelinerunner.HoldingOf(f, s.Spec.Pipeline)
		if err != nil {
			return false, err
		}
		matters = holding.Delays && (found || !holding.Forever) // a running total must not keep a subject for good
	}
	if !matters {
		return false, nil
	}
	return s.Stores(v, subject)
}

// serverConsumer names the function or pipeline that reads a subscription, or returns "".
func serverConsumer(s *partition.Subscription) string {
	if name, ok := strings.CutPrefix(s.Name, trigger.SubscriptionPrefix); ok {
		name, _, _ = strings.Cut(name, ":") // the time of its creation follows
		return "function " + name
	}
	if s.Spec.Pipeline != "" && strings.HasPrefix(s.Name, fabric.PipelineSubscriptionPrefix+s.Spec.Pipeline+":") { // its other subscriptions feed sinks
		return "pipeline " + s.Spec.Pipeline
	}
	return ""
}
