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
	"github.com/selvedge-db/selvedge/compute/remote"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// A pipeline (a streaming SQL job) can read from another system, such as Kafka, or write to it. Each such source or sink is buffered in a stream, a message log
// in the fabric, and a link copies the records:
//
//	Kafka -> source link -> stream -> pipeline -> stream -> sink link -> Kafka
//
// Every location starts the link, but only one may copy. The election reuses the stream's consumer groups (subscriptions): the link has
// a subscription with a single partition, partition.Whole, and the location that owns it is the leader. Commits of former owners are
// fenced off. "Partition" in this file always means that one, never a Kafka partition.

const (
	maxLinkRecords = 5000    // the number of records at which a batch ends
	maxLinkBytes   = 2 << 20 // the size at which a batch ends

	ownerCheckInterval    = time.Second      // how often a link checks who owns its partition
	failureReportInterval = 30 * time.Second // the minimum time between two updates of linkState.Failure
)

// linkState is the checkpoint of a link. It is replicated as JSON with the partition, so that the next owner can resume from it.
type linkState struct {
	Offsets  kafka.Offsets   `json:"offsets,omitempty"`  // where a source continues in Kafka
	Position remote.Position `json:"position,omitzero"`  // where any other source continues
	Batch    int             `json:"batch,omitempty"`    // how many rows a sink is writing to S3
	Expired  uint64          `json:"expired,omitempty"`  // how many rows of a sink expired unsent and are already reported
	Failure  string          `json:"failure,omitempty"`  // the error that blocks the link, stored so that other locations can show it
	FailedAt int64           `json:"failedAt,omitempty"` // Unix milliseconds
}

// link is what source and sink links share: election, checkpoints and error reports. It stops at its first error. The compute.Supervisor
// then starts a new one, which resumes from the stored linkState.
type link struct {
	*Config
	def          *Definition
	stream       *pipeline.Stream
	sinkRemoved  bool   // a deployment has removed the sink, and the link only drains its remaining rows
	clearFailure func() // tells the supervisor that the link works

	subscription *partition.Subscription
	state        linkState // as last loaded or committed
	record       []byte    // the stored bytes of state, for detecting commits of other locations

	// These are set once this location owns the partition.
	owned   *partition.Owned
	plan    *flow.Plan
	secrets map[string]string
	cluster kafka.Config
}

// run implements compute.Task.Run.
func (l *link) run(ctx context.Context) (err error) {
	l.subscription, err = partition.Lookup(stream.NewLog(l.Fabric, l.stream.Target, ""), l.def.linkSubscription())
	if errors.Is(err, delivery.ErrGone) || err == nil && l.subscription == nil {
		if l.sinkRemoved {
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
	// Start over if ownership has moved, or the subscription was changed or closed.
	if errors.Is(err, delivery.ErrStalePosition) || errors.Is(err, delivery.ErrRepositioned) || errors.Is(err, delivery.ErrClosed) {
		return errors.Join(compute.ErrRestart, err)
	}
	return err
}

// acquire waits until this location owns the partition. If another owner has stored a failure, acquire returns it as an error,
// so that the pipeline's status shows it here too.
func (l *link) acquire(ctx context.Context) error {
	set, interval := l.Streams.Set(l.subscription), ownerCheckInterval
	if l.sinkRemoved {
		interval = idleInterval
	}
	for {
		if err := l.tryAcquire(ctx, set); err != nil {
			return err
		}
		if err := l.loadState(); err != nil || l.owned != nil {
			return err
		}
		if l.state.Failure != "" {
			return statusError(l.state.Failure)
		}
		l.clearFailure()
		if err := env.Sleep(ctx, l.Clock, interval); err != nil {
			return err
		}
	}
}

// tryAcquire sets l.owned if this location owns the partition. Owning takes two things: the exclusive right to write the partition's
// record, and a committed claim. Otherwise tryAcquire starts a claim in the background, unless that right is with another current
// replica that is allowed to run the pipeline.
func (l *link) tryAcquire(ctx context.Context, set *partition.Set) error {
	if err := l.subscription.Verify(); err != nil || !l.def.RunsAt(l.Location) {
		return err
	}
	owns, err := set.Owns(ctx, partition.Whole())
	if err == nil && owns {
		neverBusy := func() bool { return false } // a busy owner would hold off takeovers
		l.owned, err = set.Open(partition.Whole(), neverBusy)
	}
	if err != nil || owns {
		return err
	}
	holderID, err := l.subscription.Home(partition.Whole())
	self, members := l.Fabric.Membership()
	holder, _ := members.ByOrigin(holderID)
	// A location that has left and rejoined has the same name but a new replica ID (Origin), so it no longer holds the partition.
	current, isMember := members.ByName(holder.Name)
	holderGone := !isMember || current.Origin != holderID
	if err == nil && (holderID == self || holderGone || !l.def.RunsAt(holder.Name)) {
		set.RequestClaim(partition.Whole(), nil)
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
	l.secrets = map[string]string{}
	l.cluster = kafka.Config{Kafka: l.stream.Kafka(), Credentials: l.secrets, Dial: l.HTTP.Dial, Clock: l.Clock}
	switch {
	case !l.stream.Input:
		return (&sinkLink{link: l, maxRows: maxLinkRecords}).runSink(ctx)
	case l.stream.Remote() != nil:
		return (&sourceLink{link: l}).runRemoteSource(ctx)
	}
	return (&sourceLink{link: l}).runSource(ctx)
}

// id identifies the link to the other system. It is the same at all locations, and differs in a copy of the fabric under another name.
func (l *link) id() string {
	return strings.Join([]string{"selvedge", l.Tenant, l.Name, l.def.Name, l.subscription.ID}, ".")
}

func (l *link) remoteConfig() *remote.Config {
	return &remote.Config{Remote: l.stream.Remote(), Stream: l.stream, ID: l.id(), Secrets: l.secrets, Dial: l.HTTP.Dial, Clock: l.Clock}
}

// system names the other system in messages.
func (l *link) system() string {
	if r := l.stream.Remote(); r != nil {
		return strings.ToUpper(string(r.Protocol))
	}
	return "Kafka"
}

// readSecrets loads the credentials. It runs before each connection, so a changed password takes effect once the old one fails.
func (l *link) readSecrets(ctx context.Context) (err error) {
	for _, name := range l.stream.Secrets() {
		if l.secrets[name], err = function.ReadSecret(ctx, l.Fabric, name); err != nil {
			return function.SecretError(err, name)
		}
	}
	return nil
}

// checkCanCommit fails if the link is not allowed to commit. Callers check it first, to avoid work in the other system that they could not checkpoint.
func (l *link) checkCanCommit() error {
	return errors.Join(l.Fabric.WritesRefused(), l.subscription.Verify(), l.owned.Verify())
}

// recordFailure stores an error in the linkState, so that the pipeline's status shows it at all locations. It returns the error that ends the link.
func (l *link) recordFailure(ctx context.Context, cause error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	text := cause.Error()
	for _, secret := range l.secrets {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "[secret]") // a broker may quote it
		}
	}
	text = l.system() + " of " + l.stream.Name + ", at " + l.Location + ": " + strings.ToValidUTF8(text[:min(len(text), 1000)], "")
	if now := l.Clock.WallMs(); text != l.state.Failure && now >= l.state.FailedAt+failureReportInterval.Milliseconds() {
		failed := l.state
		failed.Failure, failed.FailedAt = text, now
		if err := l.commit(ctx, nil, l.newOutput(), l.owned.Position.Upto, failed); err != nil {
			return err
		}
	}
	return statusError(text)
}

func (l *link) newOutput() *Output {
	return &Output{pipeline: l.def.Name, maxMessageBytes: l.Fabric.Limits().DocumentBytes}
}

// commit stores messages, the position in the link's stream and the state, with any changes of its table, in one transaction.
// cpuSlot is nil if the caller holds no CPU slot of the tenant.
func (l *link) commit(ctx context.Context, cpuSlot rows.Turn, out *Output, upto subscription.ID, state linkState, cells ...fabric.CellsWrite) error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	// Readers of the pipeline's own streams need permission to read the data's sources. Record those again, since a stream that was
	// dropped and recreated has lost them.
	if err := l.def.AddSources(ctx, l.Fabric, l.plan.Program); err != nil {
		return stream.CommitError(err)
	}
	// The partition can move to another location and back within one term (ownership epoch), so fencing alone would miss that location's commits.
	if stored, err := l.storedRecord(); err != nil || !bytes.Equal(stored, l.record) {
		return cmp.Or(err, delivery.ErrRepositioned)
	}
	positions, onCommitted, err := l.owned.PositionWrites(&subscription.Position{Upto: upto})
	if err != nil {
		return err
	}
	if positions[0].Partition.State, err = json.Marshal(state); err != nil {
		return err
	}
	// A restarted link keeps the term, so nothing would fence a commit that is still in flight. Certain waits for the outcome even after ctx ends.
	if _, err := l.Fabric.Commit(ctx, fabric.Transaction{Turn: cpuSlot, Messages: out.Messages(), Positions: positions, Cells: cells, Certain: true}); err != nil {
		return stream.CommitError(err)
	}
	onCommitted()
	l.state, l.record = state, positions[0].Partition.State
	return nil
}

// statusError returns an error whose text the status of a pipeline shows. The status hides the text of errors from outside errcode.
func statusError(text string) error { return &errcode.Error{Code: errcode.Internal, Message: text} }
