package erasure

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// busyPipelineCall asks a member what keeps a subject from moving. The request is its name, and the reply a reason or "".
var busyPipelineCall = call.Call[string, string]{Method: "busy-pipeline.1", From: call.Members, To: call.Region, Shows: region.RowData, Request: call.Text()}

const busyPipelineTimeout = 2 * time.Second

func serveBusyPipeline(ctx context.Context, in call.Inbound, subject string) (string, error) {
	reason, _, err := busyConsumerHere(ctx, in.Fabric, subject, false)
	return reason, err
}

// busyConsumer implements subject.Member.BusyConsumer. After a move, a trigger or pipeline in the source could not write the subject's rows.
func (s *Service) busyConsumer(ctx context.Context, ref call.Ref, f *fabric.Fabric, subject string, withEvents bool) (string, error) {
	reason, unreplicated, err := busyConsumerHere(ctx, f, subject, withEvents)
	if reason != "" || unreplicated == "" || err != nil {
		return reason, err
	}
	ctx, cancel := context.WithTimeout(ctx, busyPipelineTimeout)
	defer cancel()
	others := slices.DeleteFunc(directory.NamesOfMembers(f.Status().Members.Remaining()), func(name string) bool { return name == s.Name })
	reasons, errs := regionfeed.Each(others, func(location string) (string, error) {
		return busyPipelineCall.SendAt(ctx, s.Regions, location, ref, subject)
	})
	for i, location := range others {
		if errs[i] != nil {
			return "pipeline " + unreplicated + " may have its messages in the local state at " + location + ", which must be up and upgraded to tell", nil
		}
	}
	return cmp.Or(reasons...), nil
}

// busyConsumerHere searches this member's copy. unreplicated names a pipeline whose state at other members it cannot see.
func busyConsumerHere(ctx context.Context, f *fabric.Fabric, subject string, withEvents bool) (reason, unreplicated string, err error) {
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
			switch {
			case err != nil || unhandled:
			case found && !isEvents:
				unhandled, err = s.Stores(v, subject, nil)
			case s.Spec.Pipeline != "":
				unhandled, err = pipelinerunner.MayEmit(f, v, s, subject)
			}
			if unhandled {
				reason = consumer + " has not finished with its messages"
			}
			if err != nil || s.Spec.Pipeline == "" {
				return err
			}
			isLocal, err := pipelinerunner.HasLocalState(f, s.Spec.Pipeline)
			if isLocal {
				unreplicated = s.Spec.Pipeline
			}
			return err
		})
		if reason != "" || err != nil {
			break
		}
	}
	return reason, unreplicated, err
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
