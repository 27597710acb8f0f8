package locationroute

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// manualClock advances only when a test sets it.
type manualClock struct {
	env.Clock
	now time.Duration
}

func (c *manualClock) Monotonic() time.Duration { return c.now }

// rig is a Forwarder with two scripted holders, "near" and "far". A holder is a location with a complete copy of the fabric.
// The Forwarder sends requests to holders until the local copy is installed and has caught up, and then switches to running
// them locally.
type rig struct {
	*Forwarder
	t             *testing.T
	clock         *manualClock
	holderErrors  map[string]error
	seen          clock.Vector // the version vector in each reply
	calledHolders []string
	lastCall      HolderCall
	departed      string // the holder that has left the fabric
}

func newRig(t *testing.T) *rig {
	t.Helper()
	local, err := fabric.Open(fabric.Config{Name: "shop", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	if err == nil {
		t.Cleanup(func() { _ = local.Close() })
		err = local.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "shop", Name: "tok"})
	}
	if err != nil {
		t.Fatal(err)
	}
	r := &rig{t: t, clock: &manualClock{Clock: env.RealClock()}, holderErrors: map[string]error{}}
	r.Forwarder = New(Config{ID: "shop", Fabric: local, System: local, Clock: r.clock, Call: r.call,
		Holders: func() []mesh.Peer { return []mesh.Peer{{Name: "near"}, {Name: "far"}} },
		HasLeft: func(_ context.Context, location string) bool { return location == r.departed },
		Go:      func(func(context.Context)) {}})
	r.clock.now = copyGracePeriod
	return r
}

func (r *rig) call(_ context.Context, to mesh.Peer, body []byte) ([]byte, error) {
	r.calledHolders, r.lastCall = append(r.calledHolders, to.Name), HolderCall{}
	if err := errors.Join(decode(body, &r.lastCall), r.holderErrors[to.Name]); err != nil {
		return nil, err
	}
	return encode(&Reply{Status: 200, Seen: r.seen})
}

// send forwards a request and returns the names of the holders that were called.
func (r *rig) send(a Affinity, readOnly bool) (asked string, err error) {
	r.calledHolders = nil
	_, err = r.Forward(r.t.Context(), a, &Request{ReadOnly: readOnly})
	return strings.Join(r.calledHolders, " "), err
}

var errLost = errors.New("connection reset")

func TestOnlyReadsAndUnexecutedWritesFailOver(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		failure  error
		readOnly bool
		asked    string
		err      error
	}{
		{nil, false, "near", nil},
		{fmt.Errorf("%w: refused", mesh.ErrUnsent), false, "near far", nil},
		{decline("it takes no writes"), false, "near far", nil},
		{&mesh.CallError{Code: codeUnknown}, false, "near far", nil},
		{errLost, true, "near far", nil},
		{errLost, false, "near", ErrInDoubt},
		{&mesh.CallError{Code: "failed"}, false, "near", ErrInDoubt},
	} {
		r := newRig(t)
		r.holderErrors["near"] = c.failure
		if asked, err := r.send(Affinity{Key: "k"}, c.readOnly); asked != c.asked || !errors.Is(err, c.err) {
			t.Errorf("after %v, read-only %t: asked %q, %v; want %q, %v", c.failure, c.readOnly, asked, err, c.asked, c.err)
		}
	}
}

// The retry of a write with an unknown outcome goes to the same holder, which knows its idempotency key.
func TestWriteInDoubtStaysWithItsHolder(t *testing.T) {
	t.Parallel()
	r, a := newRig(t), Affinity{Key: "k"}
	r.holderErrors["near"] = errLost
	if _, err := r.send(a, false); !errors.Is(err, ErrInDoubt) {
		t.Fatal(err)
	}
	r.Installed()
	r.holderErrors["near"] = mesh.ErrUnsent
	if !r.MustForward(t.Context(), a) || r.MustForward(t.Context(), Affinity{Key: "other"}) {
		t.Error("want the retry forwarded, and no other request")
	}
	if asked, err := r.send(a, false); asked != "near" || err == nil || errors.Is(err, ErrLocal) {
		t.Errorf("the repeat went to %q: %v", asked, err)
	}
	r.clock.now += keyTTL + time.Minute
	if r.MustForward(t.Context(), Affinity{}) || !r.Idle() {
		t.Error("the key is never forgotten")
	}
}

func TestEarlierVersionsLeaveTheLocationNotReady(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.holderErrors["near"], r.holderErrors["far"] = &mesh.CallError{Code: codeUnknown}, &mesh.CallError{Code: codeUnknown}
	r.probe(t.Context(), r.candidates())
	r.clock.now += holderListTTL
	if _, err := r.send(Affinity{}, false); r.Serving() || err == nil || !strings.Contains(err.Error(), "earlier version") {
		t.Errorf("serving %t, %v", r.Serving(), err)
	}
	delete(r.holderErrors, "far")
	r.clock.now += holderListTTL
	if r.probe(t.Context(), r.candidates()); !r.Serving() {
		t.Error("a holder that was upgraded is not found")
	}
}

// A forwarded call carries the version vector of earlier replies, so that the holder can catch up before it answers.
func TestCallCarriesVectorOfEarlierReplies(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.seen = clock.VectorOf(clock.Row{Origin: 2, Time: 7})
	for range 2 {
		if _, err := r.send(Affinity{}, false); err != nil {
			t.Fatal(err)
		}
	}
	if !r.lastCall.Seen.Equal(r.seen) || !r.lastCall.System.Equal(r.cfg.System.Seen()) {
		t.Errorf("the holder waits for %v and %v", r.lastCall.Seen, r.lastCall.System)
	}
}

// Under steady writes the last reply is always ahead of the local copy.
func TestSwitchComesWhenTheCopyIsCloseBehind(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	write := func() (arrive func()) {
		at := clock.Row{Origin: 1, Time: r.cfg.Fabric.Seen().At(1) + 1<<40} // far above the watermark
		r.replyVector = clock.VectorOf(at)
		return func() { r.catchUpTarget = r.cfg.Fabric.Seen() }
	}
	arrive := write()
	r.Installed()
	if r.Local() {
		t.Fatal("it switched before the copy had any write that the replies reflect")
	}
	r.clock.now += maxSwitchLag
	arrive()
	if r.Local() {
		t.Fatal("it switched while the copy was a second behind")
	}
	r.clock.now += maxSwitchLag / 2
	if r.Local() {
		t.Fatal("it switched before the entries arrived")
	}
	arrive()
	if !r.Local() || r.Idle() {
		t.Fatalf("half a second behind: local %t, idle %t", r.Local(), r.Idle())
	}
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	if r.AwaitForwardedReplies(cancelled) == nil {
		t.Error("a local request does not wait for the remaining entries")
	}
}

func TestHolderDeclines(t *testing.T) {
	t.Parallel()
	held := newRig(t).cfg.Fabric
	h := Holder{Serve: func(context.Context, *Request) *Reply { return &Reply{Status: 200} }, Find: func(id string) (_, _ *fabric.Fabric) {
		if id != "shop" {
			return nil, nil
		}
		return held, held
	}}
	held.RefuseWrites("test", "no writes")
	ahead := clock.VectorOf(clock.Row{Origin: 1, Time: held.Seen().At(1) + 1<<40})
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	for _, c := range []struct {
		from       string
		call       HolderCall
		wantReason string
	}{
		{"tok", HolderCall{Fabric: "shop", Request: &Request{ReadOnly: true}}, ""},
		{"tok", HolderCall{Fabric: "shop", Request: &Request{}}, "no writes"},
		{"tok", HolderCall{Fabric: "other"}, "no complete copy"},
		{"syd", HolderCall{Fabric: "shop"}, "as a member"},
		{"tok", HolderCall{Fabric: "shop", Seen: ahead}, "lacks entries"},
		{"tok", HolderCall{Fabric: "shop", System: ahead}, "lacks entries"},
	} {
		_, err := h.Answer(cancelled, c.from, c.call)
		if (err == nil) != (c.wantReason == "") || err != nil && (!isNotExecuted(err) || !strings.Contains(failureReason(err), c.wantReason)) {
			t.Errorf("%+v from %s: %v, want %q", c.call, c.from, err, c.wantReason)
		}
	}
}

// The gateway routes a request before it reads the body. If the switch happens in between, a retry runs locally, so the original must not be forwarded.
func TestNothingNewIsForwardedAfterTheSwitch(t *testing.T) {
	t.Parallel()
	r, a := newRig(t), Affinity{Key: "k"}
	if !r.MustForward(t.Context(), a) {
		t.Fatal("the request runs locally before the copy is installed")
	}
	r.Installed()
	if r.MustForward(t.Context(), a) {
		t.Fatal("the retry is forwarded after the copy is installed")
	}
	if asked, err := r.send(a, false); asked != "" || !errors.Is(err, ErrLocal) {
		t.Errorf("the request went to %q, and its repeat ran here: %v", asked, err)
	}
}

func TestUnsentRetryDoesNotExtendKeyBinding(t *testing.T) {
	t.Parallel()
	r, a := newRig(t), Affinity{Key: "k"}
	r.holderErrors["near"] = errLost
	if _, err := r.send(a, false); !errors.Is(err, ErrInDoubt) {
		t.Fatal(err)
	}
	r.Installed()
	r.holderErrors["near"] = mesh.ErrUnsent
	r.clock.now += keyTTL - time.Minute
	if _, err := r.send(a, false); err == nil || errors.Is(err, ErrLocal) {
		t.Fatalf("a repeat within the key's life: %v", err)
	}
	r.clock.now += 2 * time.Minute
	if r.MustForward(t.Context(), a) {
		t.Error("the key is still bound to a holder that has forgotten it")
	}
}

// The holder's retention of an idempotency key starts at the commit, which may be long after the request was sent.
func TestKeyBindingTTLStartsAtReply(t *testing.T) {
	t.Parallel()
	for _, failure := range []error{nil, errLost} {
		r, a := newRig(t), Affinity{Key: "k"}
		r.holderErrors["near"] = failure
		r.cfg.Call = func(ctx context.Context, to mesh.Peer, body []byte) ([]byte, error) {
			r.clock.now += keyTTL / 2
			return r.call(ctx, to, body)
		}
		if _, err := r.send(a, false); err != nil && !errors.Is(err, ErrInDoubt) {
			t.Fatal(err)
		}
		r.Installed()
		r.clock.now += keyTTL - time.Minute
		if r.Local(); !r.MustForward(t.Context(), a) {
			t.Errorf("after %v: the repeat runs here, while the holder remembers the key", failure)
		}
	}
}

func TestRepeatRunsHereOnceItsHolderHasLeft(t *testing.T) {
	t.Parallel()
	r, a := newRig(t), Affinity{Key: "k"}
	if _, err := r.send(a, false); err != nil {
		t.Fatal(err)
	}
	r.Installed()
	r.holderErrors["near"] = mesh.ErrUnsent
	if _, err := r.send(a, false); !errors.Is(err, ErrRepeatInDoubt) {
		t.Errorf("while the holder is cut off: %v", err)
	}
	r.departed = "near"
	if _, err := r.send(a, false); !errors.Is(err, ErrLocal) || r.MustForward(t.Context(), a) {
		t.Errorf("after the holder has left: %v", err)
	}
}

func TestForwarderIsDispensableOnceTheCopyCanAnswerRepeats(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	expect := func(want bool, when string) {
		t.Helper()
		if r.Dispensable() != want {
			t.Errorf("%s: want dispensable %t", when, want)
		}
	}
	r.seen, r.holderErrors["near"] = r.cfg.Fabric.Seen(), errLost
	if _, err := r.send(Affinity{Key: "k"}, false); !errors.Is(err, ErrInDoubt) {
		t.Fatal(err)
	}
	r.Installed()
	expect(false, "with a key in doubt")
	clear(r.holderErrors)
	if _, err := r.send(Affinity{Key: "k"}, false); err != nil {
		t.Fatal(err)
	}
	expect(true, "after its reply")
	r.bindings.recordReply(r.seen.With(1, r.seen.At(1)+1<<40))
	expect(false, "while the copy lacks a write")
	r.clock.now += keyTTL
	expect(true, "when the key has expired")
	r.bindings.replyVector = nil
	r.bindings.bindLease("1", mesh.Peer{Name: "near"})
	expect(false, "with a cursor at a holder")
}

func TestReplyInDoubtKeepsTheForwarder(t *testing.T) {
	t.Parallel()
	for _, reply := range []Reply{
		{Status: 504}, {Status: 503, Body: []byte(`{"inDoubt":true}`)}, {Status: 202, Body: []byte(`[{"errorCode":"deadline-exceeded"}]`)},
		{Status: 201, Body: []byte(`{"created":0,"undecided":1}`)},
	} {
		r := newRig(t)
		reply.Seen = r.cfg.Fabric.Seen()
		message, err := encode(&reply)
		r.cfg.Call = func(context.Context, mesh.Peer, []byte) ([]byte, error) { return message, err }
		if _, err := r.send(Affinity{Key: "k"}, false); err != nil {
			t.Fatal(err)
		}
		if r.Installed(); r.Dispensable() || ReplyStatus(requestCall.Method, message) != StatusInDoubt {
			t.Errorf("the reply with status %d has settled the key", reply.Status)
		}
	}
}
