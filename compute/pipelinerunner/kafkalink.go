package pipelinerunner

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/kafka"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

const (
	linkRecords = 5000    // in one commit of a link
	linkBytes   = 2 << 20 // likewise

	linkInterval    = time.Second      // how often a link checks who owns its partition
	failureInterval = 30 * time.Second // how often a link stores a failure whose text keeps changing
)

// linkState is the stored state of a link.
type linkState struct {
	Offsets  kafka.Offsets `json:"offsets,omitempty"`
	Expired  uint64        `json:"expired,omitempty"`  // the unsent rows that a fault has reported
	Failure  string        `json:"failure,omitempty"`  // why the link waits, for the status at other locations
	FailedAt int64         `json:"failedAt,omitempty"` // Unix milliseconds
}

// link is one run of a link at this location. It ends at its first error, and the next one starts from what is stored.
type link struct {
	*Config
	def     *Definition
	stream  *pipeline.Stream
	former  bool // only an earlier program has the sink
	healthy func()

	subscription *partition.Subscription
	state        linkState // as it is stored
	record       []byte    // its encoding

	// These are set once this location owns the partition.
	owned   *partition.Owned
	plan    *flow.Plan
	cluster kafka.Config
}

// run implements compute.Task.Run.
func (l *link) run(ctx context.Context) (err error) {
	l.subscription, err = partition.Lookup(stream.NewLog(l.Fabric, l.stream.Target, ""), l.def.linkSubscription())
	if errors.Is(err, delivery.ErrGone) || err == nil && l.subscription == nil {
		if l.former {
			return nil
		}
		return errcode.Fail(errcode.SubscriptionNotFound, "the position of %s in the stream %s was removed: deploy the pipeline again", l.stream.Name, l.stream.Target)
	}
	if err == nil {
		err = l.acquire(ctx)
	}
	if err == nil {
		err = l.copy(ctx)
	}
	if errors.Is(err, delivery.ErrStalePosition) || errors.Is(err, delivery.ErrRepositioned) || errors.Is(err, delivery.ErrClosed) {
		return errors.Join(compute.ErrRestart, err)
	}
	return err
}

// acquire waits until this location owns the partition. Until then it fails with the failure that the owner has stored.
func (l *link) acquire(ctx context.Context) error {
	set, interval := l.Streams.Set(l.subscription), linkInterval
	if l.former {
		interval = idleInterval
	}
	for {
		if err := l.claim(ctx, set); err != nil {
			return err
		}
		if err := l.loadState(); err != nil || l.owned != nil {
			return err
		}
		if l.state.Failure != "" {
			return shownError(l.state.Failure)
		}
		l.healthy()
		if err := env.Sleep(ctx, l.Clock, interval); err != nil {
			return err
		}
	}
}

// claim opens the partition if this location owns it. The partition stays at its home as long as that may run the pipeline.
func (l *link) claim(ctx context.Context, set *partition.Set) error {
	if err := l.subscription.Verify(); err != nil || !l.def.RunsAt(l.Location) {
		return err
	}
	owns, err := set.Owns(ctx, partition.Whole())
	if err == nil && owns {
		l.owned, err = set.Open(partition.Whole(), func() bool { return false })
	}
	if err != nil || owns {
		return err
	}
	home, err := l.subscription.Home(partition.Whole())
	self, members := l.Fabric.Membership()
	holder, _ := members.ByOrigin(home)
	if live, joined := members.ByName(holder.Name); err == nil && (home == self || !joined || live.Origin != home || !l.def.RunsAt(holder.Name)) {
		set.Request(partition.Whole(), nil)
	}
	return err
}

func (l *link) storedRecord() ([]byte, error) {
	v := l.Fabric.View()
	defer closeView(v)
	record, err := l.subscription.Record(v, partition.Whole())
	return record.State, err
}

func (l *link) loadState() (err error) {
	l.state = linkState{}
	if l.record, err = l.storedRecord(); err != nil || len(l.record) == 0 {
		return err
	}
	return json.Unmarshal(l.record, &l.state)
}

// copy runs the source or sink.
func (l *link) copy(ctx context.Context) (err error) {
	if l.plan, err = Compile(l.def.Text); err != nil {
		return err
	}
	l.cluster = kafka.Config{Kafka: l.stream.Kafka(), Credentials: map[string]string{}, Dial: l.HTTP.Dial, Clock: l.Clock}
	if l.stream.Input {
		return (&sourceLink{link: l}).read(ctx)
	}
	return (&sinkLink{link: l, limit: linkRecords}).write(ctx)
}

// readSecrets precedes each connection, so a changed password takes effect once the old one fails.
func (l *link) readSecrets(ctx context.Context) (err error) {
	for _, name := range l.cluster.Secrets() {
		if l.cluster.Credentials[name], err = function.ReadSecret(ctx, l.Fabric, name); err != nil {
			return function.SecretError(err, name)
		}
	}
	return nil
}

// verify fails if the link may commit nothing, so that it does not act on Kafka either.
func (l *link) verify() error {
	return errors.Join(l.Fabric.WritesRefused(), l.subscription.Verify(), l.owned.Verify())
}

// failure turns an error of the cluster into the status of the pipeline at all locations.
func (l *link) failure(ctx context.Context, cause error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	text := cause.Error()
	if password := l.cluster.Credentials[l.cluster.PasswordSecret]; password != "" {
		text = strings.ReplaceAll(text, password, "[secret]") // a broker may quote it
	}
	text = "Kafka of " + l.stream.Name + ", at " + l.Location + ": " + strings.ToValidUTF8(text[:min(len(text), 1000)], "")
	if now := l.Clock.WallMs(); text != l.state.Failure && now >= l.state.FailedAt+failureInterval.Milliseconds() {
		if err := l.commit(ctx, nil, l.newOutput(), l.owned.Position.Upto, linkState{Offsets: l.state.Offsets, Expired: l.state.Expired, Failure: text, FailedAt: now}); err != nil {
			return err
		}
	}
	return shownError(text)
}

func (l *link) newOutput() *Output {
	return &Output{pipeline: l.def.Name, maxMessageBytes: l.Fabric.Limits().DocumentBytes}
}

// commit stores messages, the position in the link's stream and the state in one transaction. turn may be nil.
func (l *link) commit(ctx context.Context, turn rows.Turn, out *Output, upto subscription.ID, state linkState) error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	if err := AddSources(ctx, l.Fabric, l.def.Name, l.plan.Program); err != nil { // a stream may have been created again
		return stream.CommitError(err)
	}
	// The home of the partition can leave and return without a new term, and another location may have committed offsets in between.
	if stored, err := l.storedRecord(); err != nil || !bytes.Equal(stored, l.record) {
		return cmp.Or(err, delivery.ErrRepositioned)
	}
	positions, advanced, err := l.owned.PositionWrites(&subscription.Position{Upto: upto})
	if err != nil {
		return err
	}
	if positions[0].Partition.State, err = json.Marshal(state); err != nil {
		return err
	}
	// The next run has the same term, so the outcome has to be certain before that run reads the state.
	if _, err := l.Fabric.Commit(ctx, fabric.Transaction{Turn: turn, Messages: out.Messages(), Positions: positions, Certain: true}); err != nil {
		return stream.CommitError(err)
	}
	advanced()
	l.state, l.record = state, positions[0].Partition.State
	return nil
}

// shownError returns an error whose text the status of a pipeline shows. The status hides the text of errors from outside errcode.
func shownError(text string) error { return &errcode.Error{Code: errcode.Internal, Message: text} }
