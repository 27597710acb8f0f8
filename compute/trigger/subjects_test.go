package trigger

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

func (s *olderShard) publish(name, key string) {
	s.check(s, stream.Ensure(s.Context(), s.shard, name, false))
	m := codec.Message{Key: []byte(key), Payload: []byte(`{}`), JSON: true}
	batch := codec.AppendMessage(codec.AppendMessagesHead(nil, codec.Producer{}, 1), &m)
	s.check(s.shard.Commit(s.Context(), fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: name, Batch: batch}}}))
}

// queue stores something of a function f for some subjects.
func (s *olderShard) queue(kind, subjects string) {
	fn, err := function.Find(s.Context(), s.parent, "f")
	s.check(fn, err)
	timer := function.Timer{Due: 1, Value: value.Null(), Subject: scope.FitSubjects("s1of2", subjects, s.shard.Limits().KeyBytes)}
	w := fn.SetTimer(&timer, 4e12, 1)
	switch kind {
	case "request":
		s.publish("f"+RequestsSuffix, timer.Subject)
		return
	case "fired timer":
		var firing trigger
		firing.env.Fabric = s.shard
		s.publish("f"+TimersSuffix, firing.timerKey(timer))
		return
	case "export":
		w = fabric.NewWrite(fabric.Insert, reserved.Exports, "function:f:1", value.Object().With("subject", value.String(timer.Subject)))
	}
	s.check(s, reserved.Ensure(s.Context(), s.shard, w.Collection))
	s.check(s.shard.Commit(s.Context(), fabric.Transaction{Writes: []fabric.Write{w}}))
}

func TestSubjectsThatDoNotFitIntoAKeyHoldAPurge(t *testing.T) {
	t.Parallel()
	const second = "s1of2:ana-with-a-longer-name"
	for _, kind := range []string{"request", "timer", "fired timer", "export"} {
		for _, size := range []int{3, 210, 225, 248} {
			synctest.Test(t, func(t *testing.T) {
				s := &olderShard{T: t}
				s.level.Store(feature.Repairs)
				s.parent = s.open(fabric.Scope{})
				s.shard = s.open(fabric.Scope{Region: "s1of2", Parent: func() *fabric.Fabric { return s.parent }})
				s.deploy()
				s.queue(kind, fabric.JoinSubjects("s1of2:"+strings.Repeat("b", size), second))
				hash := region.RecordKey(second)
				held, err := OlderQueues(t.Context(), s.shard, []string{hash})
				want := size > 210 || size == 210 && kind == "fired timer"
				if err != nil || strings.Contains(held[hash], "too long to record") != want || !want && len(held) > 0 {
					t.Errorf("%s with a first name of %d bytes: %v, %v", kind, size, held, err)
				}
			})
		}
	}
}
