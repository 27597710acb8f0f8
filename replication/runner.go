package replication

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
)

// RunnerConfig is what a runner drives and with what.
type RunnerConfig struct {
	Machine Config
	Fabric  *fabric.Fabric
	Clock   env.Clock // its wall clock is the one that Fabric goes by
	Log     *slog.Logger
	// Send hands a frame to the transport; what it cannot take is lost, and repaired later.
	Send func(peer string, frame mesh.Frame) error
	// Decide, unless nil, commits membership changes in place of Fabric.AppendMember, so that it can ask the voters first.
	Decide func(context.Context, member.Change) error
	// OnRejected is called when this incarnation must not go on.
	OnRejected func(Rejected)
	// OnClock is told how far a peer's clock is ahead of Clock, and how long ago that was found, again and again while it
	// is connected.
	OnClock func(peer string, offsetMs, agoMs int64)
	// OnInstalled is called when a snapshot was taken in whole.
	OnInstalled func()
	// OnAlarm is told what an operator should see; it must not wait.
	OnAlarm func(Alarm)
	// OnDial is told to which locations this one wants links from now on; before that they are all members. It must not wait.
	OnDial func(locations []string)
	// Lead is how far the others' clocks are ahead of Clock, in milliseconds.
	Lead func() int64
	// System tells how far the system fabric is applied here, as Progress.System has it, for the members given; nil in
	// the system fabric itself.
	System func(member.Table) clock.Vector
	// ReadOnly says that the fabric's store takes no writes: others still get what is here, and nothing is asked of them or
	// taken in.
	ReadOnly bool
	// Paused tells what Progress.Paused is, unless it is nil. Call Runner.Durable when that changes.
	Paused func() bool
	// AdmitCopy, unless nil, decides whether the runner requests more chunks of a snapshot. begun is false for the first ones.
	AdmitCopy func(begun bool) bool
	// Load is shared by the runners of a process with Config.OneProcess, and nil elsewhere.
	Load *ProcessLoad
	// Founders tells what Progress.Founders is.
	Founders func() []clock.Origin
	// Verify returns nil if no other machine of this location had taken over the fabric when it was called. It must not rely on a
	// clock. It is nil at a location of one machine.
	Verify func(context.Context) error
}

// Runner drives the machine of one fabric: one goroutine that takes what comes in and carries out the effects.
type Runner struct {
	cfg     RunnerConfig
	machine *Machine
	inbox   inputQueue
	remote  fabric.RemoteQueue
	durable chan struct{}
	shown   struct {
		sync.Mutex
		status Status
	}
	ctx     context.Context
	stop    context.CancelFunc
	done    sync.WaitGroup
	pacer   *pacer
	waits   atomic.Uint64            // ids of wants given
	met     map[uint64]chan struct{} // closed when a want holds; of the goroutine of the machine
	load    load
	echoes  echoGuard
	encoded []byte // the last small message
	// relinked says that a stream has begun or ended since the status was shown.
	relinked     bool
	featureLevel atomic.Uint32 // of the status that is shown
}

// input is one event for the machine.
type input struct {
	peer    string
	message Message
	up      bool
	down    bool
	call    func()
	want    bool // call only starts a wait, so it need not end a batch of events
}

// inboxLimit is how many events may wait until frames are dropped, which the protocol repairs. Other events are always taken.
const inboxLimit = 4096

// Start makes the machine and begins to drive it.
func Start(cfg RunnerConfig) *Runner {
	r := &Runner{cfg: cfg, inbox: inputQueue{wake: make(chan struct{}, 1)}, durable: make(chan struct{}, 1), met: map[uint64]chan struct{}{}, pacer: newPacer()}
	r.remote.Fabric, r.echoes.needed = cfg.Fabric, map[string]uint64{}
	r.ctx, r.stop = context.WithCancel(context.Background())
	r.machine = New(cfg.Machine, &runnerStore{r}, r.now())
	r.done.Add(1)
	go r.run()
	return r
}

// Close stops the runner and waits for it. Calls of Await, pending or later, return an *Unmet.
func (r *Runner) Close() {
	r.stop()
	r.done.Wait()
}

// Durable tells that something became durable in the fabric. It never blocks.
func (r *Runner) Durable() {
	select {
	case r.durable <- struct{}{}:
	default:
	}
}

// PeerUp tells that a stream to a peer is up.
func (r *Runner) PeerUp(peer string) { r.put(input{peer: peer, up: true}) }

// PeerDown tells that the stream to a peer is gone.
func (r *Runner) PeerDown(peer string) { r.put(input{peer: peer, down: true}) }

func (r *Runner) put(in input) { r.inbox.put(in, 0) }

// Frame takes a frame from a peer. One that is malformed, or for which there is no room, is dropped.
func (r *Runner) Frame(peer string, payload []byte) {
	message, err := Decode(payload)
	if err != nil {
		r.cfg.Log.Warn("malformed replication message", "fabric", r.cfg.Machine.Fabric, "peer", peer, "error", err)
		return
	}
	switch message.(type) {
	case Entries, SnapshotChunk:
		if r.cfg.ReadOnly {
			return // as if it had been lost
		}
	}
	if !r.inbox.put(input{peer: peer, message: message}, inboxLimit) {
		r.cfg.Log.Debug("replication inbox is full", "fabric", r.cfg.Machine.Fabric, "peer", peer)
	}
}

// Status is the machine's status as of a moment ago.
func (r *Runner) Status() Status {
	r.shown.Lock()
	defer r.shown.Unlock()
	return r.shown.status
}

// FeatureLevel is Status().Feature without the lock and the copy, for the path of requests.
func (r *Runner) FeatureLevel() uint32 { return r.featureLevel.Load() }

func (r *Runner) now() Instant {
	return Instant{Mono: r.cfg.Clock.Monotonic().Milliseconds(), Wall: r.cfg.Clock.WallMs()}
}

// statusEvery is how often the status that others see is renewed while there is traffic. With planned links it tells of all members, and takes the longer the
// more they are.
const statusEvery = 100 * time.Millisecond

func untilStatus(s *Status) time.Duration { return statusEvery * time.Duration(1+len(s.Members)/16) }

// run is the goroutine of the machine.
func (r *Runner) run() {
	defer r.done.Done()
	defer r.machine.Close()
	timer := r.cfg.Clock.Timer(time.Millisecond)
	defer timer.Stop()
	var shown time.Duration
	done := r.ctx.Done()
	for {
		released, _ := r.remote.Waiting()
		select {
		case <-done:
			return
		case <-released:
		case <-r.inbox.wake:
			r.takeWaiting()
		case <-r.durable:
			r.machine.Progressed(r.now(), r.progress())
		case <-timer.C():
			r.machine.Progressed(r.now(), r.progress()) // which is a tick, too
		}
		r.carryOut()
		if released != nil { // after carryOut, because the machine's pending effects would not know of a refusal
			r.reportApplied(r.remote.Apply(nil))
			r.carryOut()
		}
		r.pauseUnderLoad()
		wait := r.untilWake()
		if now, every := r.cfg.Clock.Monotonic(), untilStatus(&r.shown.status); now-shown >= every || now < shown || r.relinked {
			shown, r.relinked = now, false
			r.show()
		} else if wait > time.Second {
			wait = min(wait, every) // until the status can be shown
		}
		timer.Reset(wait)
	}
}

// longestWait bounds the wait of a machine that has nothing to do.
const longestWait = 10 * time.Minute

// untilWake is how long the machine can wait.
func (r *Runner) untilWake() time.Duration {
	ms := r.machine.NextWake() - r.cfg.Clock.Monotonic().Milliseconds()
	if released, timeout := r.remote.Waiting(); released != nil {
		ms = min(ms, timeout.Milliseconds())
	}
	return time.Duration(min(max(ms, 1), longestWait.Milliseconds())) * time.Millisecond
}

func (r *Runner) show() {
	status := r.machine.Status()
	r.cfg.Fabric.SetOutage(status.Outage)
	r.shown.Lock()
	r.shown.status = status
	r.featureLevel.Store(status.Feature)
	r.shown.Unlock()
	if r.cfg.OnClock != nil {
		for i := range status.Peers {
			if p := &status.Peers[i]; p.offsetIsCurrent() {
				r.cfg.OnClock(p.Name, p.Offset, p.Silent)
			}
		}
	}
}

// mostAtOnce is how many events are taken before their effects are carried out.
const mostAtOnce = 512

// maxBytesAtOnce bounds the entries among those events. While they are applied, the runner sends no local commits, credits or heartbeats.
const maxBytesAtOnce = 1 << 20

// takeWaiting takes the next event, and while events are messages of a steady stream, those that wait behind them. A location that is behind then applies many
// entries in each group, and catches up.
func (r *Runner) takeWaiting() {
	for taken, size := 0, 0; taken < mostAtOnce && size < maxBytesAtOnce; taken++ {
		in, ok := r.inbox.take()
		if !ok {
			return
		}
		if in.want {
			r.take(in)
			continue
		}
		switch message := in.message.(type) {
		case Entries:
			size += len(message.Batch)
			r.take(in)
		case Beat, Heartbeat, Credit, Follow, Pull:
			r.take(in)
		default:
			r.carryOut()
			r.take(in)
			return
		}
	}
}

func (r *Runner) take(in input) {
	r.relinked = r.relinked || in.up || in.down
	if r.cfg.Verify != nil {
		r.guardEchoes(in)
	}
	switch {
	case in.call != nil:
		in.call()
	case in.up:
		r.machine.Progressed(r.now(), r.progress()) // what it knows may be as old as its rest
		r.machine.PeerUp(r.now(), in.peer)
	case in.down:
		r.machine.PeerDown(r.now(), in.peer)
	default:
		r.machine.Receive(r.now(), in.peer, in.message)
	}
}

func (r *Runner) progress() Progress {
	p := ProgressOf(r.cfg.Fabric.Progress())
	p.Rests, p.Paused = r.cfg.Fabric.IdleAlone(), r.cfg.Paused != nil && r.cfg.Paused()
	if plans := r.cfg.Machine.Plans; r.cfg.Machine.SuspendIdle || plans != nil && len(p.Members.Members()) > plans.Mesh() {
		p.Quiet = r.cfg.Fabric.Idle()
	}
	if r.cfg.System != nil {
		p.System = r.cfg.System(p.Members)
	}
	if r.cfg.Founders != nil {
		p.Founders = r.cfg.Founders()
	}
	if r.cfg.Lead != nil {
		p.Lead = r.cfg.Lead()
	}
	return p
}

// carryOut does what the machine wants done, until it wants nothing more.
func (r *Runner) carryOut() {
	for effects := r.machine.Effects(); len(effects) > 0; effects = r.machine.Effects() {
		for _, e := range applyOnce(effects) {
			if endsState(e) {
				r.reportApplied(r.remote.Flush())
			}
			r.effect(e)
		}
	}
}

// endsState reports whether entries that were handed over before an effect must not be applied after it.
func endsState(e Effect) bool {
	switch e.(type) {
	case NeedSnapshot, InstallSnapshot, Rejected:
		return true
	}
	return false
}

// applyOnce joins the entries that several steps want applied. They are applied together, after they were passed on, and an entry that is refused
// holds up all that depend on it. Other effects speak of what is durable, and do not wait for them; but none is applied after the end of the
// state that it belongs to.
func applyOnce(effects []Effect) []Effect {
	var all Apply
	entries := 0
	for _, e := range effects {
		if e, ok := e.(Apply); ok {
			entries += len(e.Entries)
		}
	}
	out := effects[:0]
	for _, e := range effects {
		switch e := e.(type) {
		case Apply:
			if all.Entries != nil {
				e.Entries = append(slices.Grow(all.Entries, entries-len(all.Entries)), e.Entries...)
			}
			all = e
			continue
		default:
			if all.Entries != nil && endsState(e) {
				out, all = append(out, all), Apply{}
			}
		}
		out = append(out, e)
	}
	if all.Entries != nil {
		out = append(out, all)
	}
	return out
}

func (r *Runner) effect(e Effect) {
	if r.cfg.ReadOnly && writes(e) {
		return
	}
	log := r.cfg.Log
	switch e := e.(type) {
	case Send:
		if request, ok := e.Message.(SnapshotRequest); ok && r.cfg.AdmitCopy != nil && !r.cfg.AdmitCopy(request.From > 0) {
			return // the machine repeats it
		}
		class := mesh.Control
		if e.Message.Bulk() {
			class = mesh.Entries
		}
		frame := mesh.Frame{Fabric: r.cfg.Machine.Fabric, Class: class, Payload: r.encode(e.Message)}
		if !r.holdEcho(e, frame) {
			r.send(e.Peer, frame)
		}
	case Apply:
		r.reportApplied(r.remote.Apply(e.Entries))
	case SetStable:
		r.cfg.Fabric.SetStable(e.Vector)
	case Met:
		r.notifyMet(e)
	case SetWatermark:
		r.cfg.Fabric.SetWatermark(e.Time)
	case Dial:
		if r.cfg.OnDial != nil {
			r.cfg.OnDial(e.Locations)
		}
	case AppendMember:
		r.appendMember(e)
	case NeedSnapshot:
		log.Info("taking a snapshot", "fabric", r.cfg.Machine.Fabric, "reason", e.Text)
		r.cfg.Fabric.RefuseWrites("snapshot", "the fabric is being copied to this location")
	case InstallSnapshot:
		r.install(e)
	case Rejected:
		r.cfg.Fabric.RefuseWrites("rejected", e.Text)
		if r.cfg.OnRejected != nil {
			r.cfg.OnRejected(e)
		}
	case Alarm:
		log.Warn("replication alarm", "fabric", r.cfg.Machine.Fabric, "code", string(e.Code), "peer", e.Peer, "text", e.Text)
		if r.cfg.OnAlarm != nil {
			r.cfg.OnAlarm(e)
		}
	}
}

func (r *Runner) send(peer string, frame mesh.Frame) {
	if err := r.cfg.Send(peer, frame); err != nil {
		r.cfg.Log.Debug("replication message not sent", "peer", peer, "error", err)
	}
}

func (r *Runner) reportApplied(refused []fabric.Refusal, err error) {
	if err != nil {
		r.cfg.Log.Error("entries of another location could not be applied", "fabric", r.cfg.Machine.Fabric, "error", err)
		r.cfg.Fabric.RefuseWrites("replication", "entries of another location could not be applied; the log of this location says why")
	}
	for _, f := range refused {
		r.machine.NotApplied(r.now(), f.Stamp, f.Prev, f.Err)
	}
}

// encode gives the bytes of a message in one allocation.
func (r *Runner) encode(msg Message) []byte {
	const head = 32
	switch msg := msg.(type) {
	case Entries:
		return msg.Append(make([]byte, 0, head+len(msg.Batch)))
	case SnapshotChunk:
		return msg.Append(nil)
	}
	r.encoded = msg.Append(r.encoded[:0])
	return bytes.Clone(r.encoded)
}

// writes tells whether an effect leads to a write in the fabric here. The machine asks for each of them again.
func writes(e Effect) bool {
	switch e := e.(type) {
	case Send:
		switch e.Message.(type) {
		case Pull, SnapshotRequest:
			return true
		}
	case AppendMember, NeedSnapshot:
		return true
	}
	return false
}

// appendMember commits a membership change without holding the machine up; it is asked again when it fails.
func (r *Runner) appendMember(e AppendMember) {
	commit := r.cfg.Decide
	if commit == nil {
		commit = r.cfg.Fabric.AppendMember
	}
	r.done.Add(1)
	go func() {
		defer r.done.Done()
		if err := commit(r.ctx, e.Change); err != nil {
			r.cfg.Log.Warn("membership change not committed yet", "fabric", r.cfg.Machine.Fabric, "change", e.Change.Kind.String(), "error", err)
		}
	}()
}

func (r *Runner) install(e InstallSnapshot) {
	mark := fabric.SnapshotMark{ID: e.ID, Next: e.Index}
	err := r.cfg.Fabric.InstallChunk(mark, e.Data, e.Last, e.Vector, r.cfg.Machine.Self)
	if err != nil {
		r.cfg.Log.Error("snapshot chunk not kept", "fabric", r.cfg.Machine.Fabric, "chunk", e.Index, "error", err)
		r.machine.NotInstalled(r.now(), e.ID)
		return
	}
	if e.Last {
		r.cfg.Fabric.AllowWrites("snapshot")
		if r.cfg.OnInstalled != nil {
			r.cfg.OnInstalled()
		}
	}
	r.machine.Progressed(r.now(), r.progress())
}

// runnerStore is the fabric as the machine reads it. The core behind it changes when a snapshot was taken in.
type runnerStore struct{ runner *Runner }

func (s *runnerStore) log() LogOf { return LogOf{s.runner.cfg.Fabric.Core()} }

func (s *runnerStore) Progress() Progress { return s.runner.progress() }

func (s *runnerStore) Read(origin clock.Origin, after clock.Time, maxBytes int) ([]byte, clock.Time, error) {
	return s.log().Read(origin, after, maxBytes)
}

func (s *runnerStore) Past(origin clock.Origin, at clock.Time) (codec.Past, error) {
	return s.log().Past(origin, at)
}

func (s *runnerStore) ChainAt(origin clock.Origin, at clock.Time) (uint32, bool) {
	return s.log().ChainAt(origin, at)
}

func (s *runnerStore) OpenSnapshot() (SnapshotSource, error) {
	ctx, cancel := context.WithTimeout(s.runner.ctx, snapshotWait)
	defer cancel()
	snapshot, err := s.runner.cfg.Fabric.OpenSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	return snapshot, nil
}

// snapshotWait bounds the wait for a snapshot's state to be durable.
const snapshotWait = 2 * time.Second
