package trigger

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// olderShard is a shard whose parent has a second member, and the function f from 0.4.0.
type olderShard struct {
	*testing.T
	parent, shard *fabric.Fabric
	level         atomic.Uint32
}

func (s *olderShard) check(_ any, err error) {
	if s.Helper(); err != nil {
		s.Fatal(err)
	}
}

func (s *olderShard) open(scope fabric.Scope) *fabric.Fabric {
	f, err := fabric.Open(fabric.Config{Name: "shop", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}, Scope: scope, Feature: s.level.Load})
	s.check(f, err)
	s.Cleanup(func() { s.check(f, f.Close()) })
	s.check(f, f.Create(s.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "shop", Name: "fra"}))
	return f
}

func newOlderShard(t *testing.T) *olderShard {
	s := &olderShard{T: t}
	s.level.Store(feature.Repairs - 1)
	s.parent = s.open(fabric.Scope{})
	s.shard = s.open(fabric.Scope{Region: "s1of2", Parent: func() *fabric.Fabric { return s.parent }})
	s.check(s, s.parent.AppendMember(t.Context(), member.Change{Kind: member.Join, Origin: 2, Name: "lon"}))
	s.check(s, reserved.Ensure(t.Context(), s.shard, reserved.Exports))
	s.check(s, stream.Ensure(t.Context(), s.shard, "f"+FaultsSuffix, false))
	s.deploy()
	s.level.Store(feature.Repairs)
	return s
}

func (s *olderShard) deploy() {
	time.Sleep(time.Second)
	s.check(function.Deploy(s.Context(), s.parent, &function.Function{Name: "f", Version: "v", Deployed: time.Now().UnixMilli()}, &function.Code{}))
}

func (s *olderShard) export(op fabric.WriteOp, key string) {
	w := fabric.NewWrite(op, reserved.Exports, "function:f:"+key, value.Lazy(`{"version":1,"target":"out","value":"{}"}`))
	s.check(s.shard.Commit(s.Context(), fabric.Transaction{Writes: []fabric.Write{w}}))
}

// wantProblem fails unless an erasure waits with a text or, if that is empty, does not wait.
func (s *olderShard) wantProblem(text string) {
	s.Helper()
	hash := region.RecordKey("s1of2:ana")
	held, err := OlderQueues(s.Context(), s.shard, []string{hash})
	if err != nil || !strings.Contains(held[hash], text) || text == "" && len(held) > 0 {
		s.Fatalf("want %q: %v, %v", text, held, err)
	}
}

func TestExportsOfOlderFunctionsHoldAPurge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newOlderShard(t)
		s.export(fabric.Insert, "older")
		s.wantProblem("keep coming, deploy the function again")
		s.parent.SetStable(s.parent.Seen())
		s.deploy()
		s.export(fabric.Insert, "newer")
		s.wantProblem("its messages in the outbox")
		s.export(fabric.Remove, "older")
		s.wantProblem("")
		fault := codec.Message{Payload: []byte(`{"function":"f","collection":"out","document":{}}`), JSON: true}
		batch := codec.AppendMessage(codec.AppendMessagesHead(nil, codec.Producer{}, 1), &fault)
		s.check(s.shard.Commit(t.Context(), fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: "f" + FaultsSuffix, Batch: batch}}}))
		s.wantProblem("the stream f-faults")
	})
}

func TestFunctionIsNotTracedWhileALocationMayRunTheDroppedOne(t *testing.T) {
	t.Parallel()
	for _, other := range []string{"lagging", "unheard", "current"} {
		synctest.Test(t, func(t *testing.T) {
			s := newOlderShard(t)
			s.check(function.Drop(t.Context(), s.parent, "f"))
			if other != "lagging" {
				s.parent.SetStable(s.parent.Seen())
			}
			if other == "unheard" {
				s.level.Store(0)
				s.check(s, s.parent.AppendMember(t.Context(), member.Change{Kind: member.Join, Origin: 3, Name: "nyc"}))
			}
			s.deploy()
			s.export(fabric.Insert, "later")
			if other == "current" {
				s.wantProblem("")
			} else {
				s.wantProblem("while all locations are upgraded and connected")
			}
		})
	}
}
