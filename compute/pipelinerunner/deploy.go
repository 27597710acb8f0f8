package pipelinerunner

import (
	"cmp"
	"encoding/base64"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// A user can redeploy a pipeline, a streaming SQL job, with a changed program (its SQL text). This file decides what the pipeline's new
// stored record, its Definition, takes over from the old one.
//
// Unchanged queries keep their windows and aggregates. Decoding that state requires the program that wrote it, so a definition also keeps
// the earlier programs. The state and the read positions in all inputs belong to one subscription (durable consumer) of one input stream.
// The exception is the placement Everywhere, under which each location runs the pipeline independently, without a subscription.
//
// Rows for external sinks wait in the pipeline's outbox, a stream with a subscription of its own.

// Limits of the earlier programs of a definition. An input partition whose state fits none of them keeps only its read position.
const (
	maxEarlierPrograms = 32
	maxEarlierBytes    = 256 << 10
)

// InheritFrom completes a new definition with what it takes over from the previous one, which is nil for a new pipeline. newID is a
// unique string. If the pipeline gives up its subscription, and with it all its state, InheritFrom returns that subscription's stream.
func (d *Definition) InheritFrom(previous *Definition, plan *flow.Plan, newID string) (abandonedStream string, err error) {
	if needsID(plan) {
		d.id = newID
	}
	if previous == nil {
		d.createdAt = strconv.FormatInt(d.DeployedAt, 10)
		if d.id != "" && d.incarnation > 0 {
			d.id = d.sharedID()
		}
		return "", nil
	}
	d.createdAt = previous.createdAt
	if d.id != "" && previous.id == "" && plan.Program.Placement != pipeline.Everywhere {
		d.id = d.sharedID()
	}
	if abandonedStream, err = d.keepSubscription(previous, plan); err != nil {
		return "", err
	}
	if abandonedStream == "" || len(slices.Concat(previous.links())) > 0 { // a removed Kafka sink also needs the program that declared it
		d.keepPrograms(previous)
	}
	if d.id == previous.id {
		d.keepSinks(previous, plan)
		if previous.HasOutbox() {
			d.outboxSince = strconv.FormatInt(previous.outboxStart(), 10)
		}
	}
	return abandonedStream, nil
}

// sharedID returns the id on which concurrent deployments agree, so that they share the subscription of the outbox and the local state.
func (d *Definition) sharedID() string { return shortHash(d.Name + ":" + d.tag()) }

// needsID reports whether a program stores anything outside the subscription of its only input. The pipeline then needs an id
// that distinguishes it from a dropped one of the same name.
func needsID(plan *flow.Plan) bool {
	return len(plan.Inputs) != 1 || plan.Program.Placement == pipeline.Everywhere || len(outboxSinks(plan)) > 0
}

// keepSubscription takes over the previous subscription if both programs have an input in common. Otherwise it returns the stream of that subscription.
func (d *Definition) keepSubscription(previous *Definition, plan *flow.Plan) (abandoned string, err error) {
	old, err := Compile(previous.Text)
	if err != nil {
		return "", nil // a newer release wrote the program
	}
	subscribed := previous.SubscribedStream(old)
	continues := len(old.Inputs)+len(plan.Inputs) == 0 || Reads(plan, subscribed) ||
		slices.ContainsFunc(old.Inputs, func(s *pipeline.Stream) bool { return Reads(plan, s.Target) })
	switch {
	case !continues:
		if old.Program.Placement != pipeline.Everywhere && (previous.HasOutbox() || previous.id != "" && plan.Program.Placement != pipeline.Everywhere) {
			d.id = previous.id // it names the subscription of the outbox, whose rows are still to be sent
		}
		return subscribed, nil
	case old.Program.Placement != plan.Program.Placement:
		return "", errcode.Fail(errcode.BadParameter, "the pipeline has the placement %s, and cannot change to %s: drop it first; this discards its backlog and window state",
			old.Program.Placement, plan.Program.Placement)
	case old.Program.LocalState != plan.Program.LocalState && subscribed != "":
		return "", errcode.Fail(errcode.BadParameter, "@App:state of a pipeline cannot change: drop it first; this discards its backlog and window state")
	}
	if previous.id != "" {
		d.id = previous.id
	}
	if subscribed != d.SubscribedStream(plan) { // the subscription holds the positions in all inputs, so it stays where it is
		d.stream = subscribed
	}
	return "", nil
}

// Reads reports whether a stream is an input of a program.
func Reads(plan *flow.Plan, name string) bool {
	return slices.ContainsFunc(plan.Inputs, func(s *pipeline.Stream) bool { return s.Target == name })
}

// keepPrograms adds the previous program to the earlier ones. Stored state names its program by a hash (fingerprint), which older releases
// compute from less of the program. So keepPrograms also records which program such a release deployed last.
func (d *Definition) keepPrograms(previous *Definition) {
	d.legacyFingerprint = previous.legacyFingerprint
	if old, err := Compile(previous.Text); err == nil && previous.legacyStates {
		d.legacyFingerprint = fingerprint(old)
	}
	d.setEarlierPrograms(append([]string{previous.Text}, previous.earlierPrograms()...))
}

// setEarlierPrograms keeps as many of the texts as fit, without repeats and without the current program.
func (d *Definition) setEarlierPrograms(texts []string) {
	var kept []value.Value
	size := 0
	for i, text := range texts {
		if size += len(text); size > maxEarlierBytes && i > 0 || len(kept) == maxEarlierPrograms {
			break
		}
		if text != d.Text && !slices.ContainsFunc(kept, func(v value.Value) bool { return v.Str() == text }) {
			kept = append(kept, value.String(text))
		}
	}
	if d.earlierProgramsJSON = ""; len(kept) > 0 {
		d.earlierProgramsJSON = value.Array(kept...).String()
	}
}

// earlierPrograms returns the earlier programs, the latest first.
func (d *Definition) earlierPrograms() (texts []string) {
	programs, _ := value.Parse([]byte(d.earlierProgramsJSON), value.DefaultLimits) // an empty text gives null, which has no items
	for _, text := range programs.Items() {
		texts = append(texts, text.Str())
	}
	return texts
}

func fingerprint(plan *flow.Plan) string { return strconv.FormatUint(plan.Fingerprint(), 16) }

// keepSinks records the sinks that the new program lacks, so that they still receive the rows queued in the outbox.
func (d *Definition) keepSinks(previous *Definition, plan *flow.Plan) {
	current := outboxSinks(plan)
	former := slices.DeleteFunc(previous.sinks(), func(sink string) bool { return slices.Contains(current, sink) })
	slices.Sort(former)
	d.formerSinks = strings.Join(slices.Compact(former), ",")
}

// SetOutboxStart records where the outbox starts if this deployment adds it. It has to precede the creation of the outbox's stream:
// all rows of a new stream are due, including those that a concurrent deployment has queued earlier.
func (d *Definition) SetOutboxStart(f *fabric.Fabric, previous *Definition) {
	if previous == nil || previous.HasOutbox() || !d.HasOutbox() {
		return
	}
	since := d.DeployedAt
	if _, exists := f.Collection(d.Name + OutboxSuffix); !exists && !d.Scope.Regional() {
		since = cmp.Or(previous.createdMs(), previous.DeployedAt)
	}
	d.outboxSince = strconv.FormatInt(since, 10)
}

// StartFrom returns where a new pipeline starts to read an input, in the form that stream.Seek takes. An input that a connector fills, for
// example from Kafka, always starts at the latest message, because its existing messages were meant for an earlier pipeline.
func StartFrom(plan *flow.Plan, input string) string {
	if plan.Program.StartsEarliest(input) && !slices.ContainsFunc(plan.Inputs, func(s *pipeline.Stream) bool { return s.Target == input && s.Connector != nil }) {
		return stream.FromEarliest
	}
	return stream.FromLatest
}

// SetStarts records where the pipeline starts in its outbox and in the inputs without a subscription. An input of the previous definition keeps its start.
func (d *Definition) SetStarts(v *fabric.View, previous *Definition, plan *flow.Plan) error {
	if err := d.advanceOutboxStart(v); err != nil {
		return err
	}
	var kept, starts []fabric.InputPosition
	if previous != nil && previous.id == d.id {
		kept = previous.startPositions()
	}
	for _, s := range plan.Inputs {
		if s.Target == d.SubscribedStream(plan) {
			continue
		}
		start, err := startPosition(v, d.StreamName(v, s.Target), StartFrom(plan, s.Target))
		if err != nil {
			return err
		}
		if i := indexOfPosition(kept, start.StreamID); i >= 0 {
			start = kept[i]
		}
		starts = append(append(starts, start), partitionStarts(kept, start.StreamID)...)
	}
	d.starts = encodeStarts(starts)
	return nil
}

// advanceOutboxStart clears the start time inherited from the previous definition if the outbox already has its subscription.
// Another location may be removing that subscription, and a new one from the old start would send all rows again.
func (d *Definition) advanceOutboxStart(v *fabric.View) error {
	coll, exists := v.FindStream(d.Name + OutboxSuffix)
	if _, subscribed := v.Collection(fabric.PartitionsCollection); !exists || !subscribed {
		return nil
	}
	_, declared, err := v.Get(fabric.PartitionsCollection, fabric.SubscriptionKey(coll, d.outboxSubscription()))
	if declared {
		d.outboxSince = ""
	}
	return err
}

// SkipsBacklog reports whether a stored pipeline has lost its subscription of a stream that exists, and would subscribe again at its end.
func SkipsBacklog(f *fabric.Fabric, d *Definition) bool {
	plan, err := Compile(d.Text)
	if err != nil {
		return false // a newer release wrote the program
	}
	subscribed := d.SubscribedStream(plan)
	_, exists := f.FindStream(d.StreamName(f, subscribed))
	lost, err := lostSubscription(f, d, plan)
	return err == nil && lost && exists && Reads(plan, subscribed) && StartFrom(plan, subscribed) == stream.FromLatest
}

// MoveLostStarts resets the start positions of a stored pipeline to those that a new pipeline would get, if it has lost the
// subscription of its input. That subscription held its progress in all inputs. From the old start positions it would repeat the
// output of its other inputs, and the calls of its sinks. An outbox that still has its subscription keeps its position. now is in
// Unix milliseconds. The result is a patch of the stored definition, or null if nothing has moved.
//
// Dropping the input removes that subscription. So does a drop by an older release, after which a concurrent change at another
// location can bring the definition back.
func MoveLostStarts(f *fabric.Fabric, d *Definition, now int64) (patch value.Value, err error) {
	plan, err := Compile(d.Text)
	if err != nil {
		return value.Null(), nil // a newer release wrote the program
	}
	if lost, err := lostSubscription(f, d, plan); err != nil || !lost {
		return value.Null(), errcode.OrNil(stream.Translate(err))
	}
	v := f.View()
	defer closeView(v)
	var starts []fabric.InputPosition
	old := d.startPositions()
	for _, s := range plan.Inputs {
		if _, err := inputStream(v, d.StreamName(v, s.Target)); err != nil || s.Target == d.SubscribedStream(plan) {
			continue // SetStarts adds a missing input once it is created
		}
		start, err := startPosition(v, d.StreamName(v, s.Target), StartFrom(plan, s.Target))
		if err != nil {
			return value.Null(), stream.Translate(err)
		}
		resumed := []fabric.InputPosition{start}
		// A connector does not fetch the records again that it has put into its stream, so none of them may be skipped.
		if i := indexOfPosition(old, start.StreamID); i >= 0 && s.Connector != nil {
			if resumed, err = d.recoverStarts(v, old[i]); err != nil {
				return value.Null(), stream.Translate(err)
			}
		}
		starts = append(starts, resumed...)
	}
	var moved []value.Member
	if encoded := encodeStarts(starts); len(starts) > 0 && encoded != d.starts {
		d.starts, moved = encoded, append(moved, value.Member{Name: "starts", Value: value.String(encoded)})
	}
	hasSinks := d.HasOutbox() || slices.ContainsFunc(slices.Concat(d.links()), func(s *pipeline.Stream) bool { return s.Output })
	if since := strconv.FormatInt(now, 10); hasSinks && since != d.outboxSince {
		d.outboxSince, moved = since, append(moved, value.Member{Name: "outbox", Value: value.String(since)})
	}
	if len(moved) == 0 {
		return value.Null(), nil
	}
	return value.Object(moved...), nil
}

// lostSubscription reports whether a stored pipeline should have a subscription of its input in this fabric, and has none.
func lostSubscription(f *fabric.Fabric, d *Definition, plan *flow.Plan) (bool, error) {
	subscribed := d.SubscribedName(f, plan)
	if subscribed == "" || d.Scope.Regional() {
		return false, nil // the positions are in each location's own state, or in the fabric's regions
	}
	subscription, err := partition.Lookup(stream.NewLog(f, subscribed, ""), d.Scope.Subscription(d.Name))
	if errors.Is(err, delivery.ErrGone) {
		return true, nil
	}
	return subscription == nil, err
}

func encodeStarts(starts []fabric.InputPosition) string {
	return base64.StdEncoding.EncodeToString(fabric.JoinInputPositions(starts, nil))
}

func startPosition(v *fabric.View, name, from string) (fabric.InputPosition, error) {
	coll, err := inputStream(v, name)
	if err != nil {
		return fabric.InputPosition{}, err
	}
	checkpoint, err := partition.StartAt(v, coll, from)
	return fabric.InputPosition{StreamID: coll.ID(), Checkpoint: checkpoint}, err
}

// startPositions decodes what SetStarts recorded.
func (d *Definition) startPositions() []fabric.InputPosition {
	data, err := base64.StdEncoding.DecodeString(d.starts)
	if err != nil {
		return nil
	}
	starts, _, err := fabric.SplitInputPositions(data)
	if err != nil {
		return nil
	}
	return starts
}

// MayBeDeployingElsewhere reports whether another location created a subscription so recently that the definition of its pipeline,
// which is a later commit, may still arrive.
func MayBeDeployingElsewhere(f *fabric.Fabric, subscribedAt clock.Stamp, grace time.Duration) bool {
	self, _ := f.Membership()
	return subscribedAt.Origin != self && f.Watermark().Millis() < subscribedAt.Time.Millis()+grace.Milliseconds()
}
