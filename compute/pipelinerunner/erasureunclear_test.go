package pipelinerunner

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

type freeCPU struct{ compute.Database }

func (freeCPU) AcquireCPU(context.Context) (turn rows.Turn, end func(time.Duration)) {
	return turn, func(time.Duration) {}
}

// unclearShard runs a pipeline step by step, in a shard whose documents are sharded by a field.
type unclearShard struct {
	*partitionRun
	t *testing.T
}

// newUnclearShard stores the list of each 30 texts, and has begun to erase some subjects.
func newUnclearShard(t *testing.T, erased ...string) unclearShard {
	check, ctx, parent := succeeds(t), t.Context(), openSoleMember(t, fabric.Scope{}, feature.Repairs)
	f := openSoleMember(t, fabric.Scope{Region: "s1of2", Parent: func() *fabric.Fabric { return parent }}, feature.Repairs)
	messages := &fabric.StreamSpec{}
	for _, spec := range []fabric.CollectionSpec{{Name: "users"}, {Name: "other", Stream: messages}, {Name: "chat", Stream: messages}, {Name: "lists", Stream: messages}} {
		spec.Type, spec.Extra = fabric.DocumentCollection, map[string]string{schema.ExtraPlacement: `{"shardBy":"_key","shards":2}`}
		if spec.Stream == nil {
			spec.Extra[schema.ExtraPlacement] = `{"shardBy":"team","shards":2}`
		}
		check(parent.CreateCollection(ctx, spec, nil))
		if spec.Name == "chat" || spec.Name == "lists" { // so that the shard takes messages with any key
			spec.Extra = nil
		}
		check(f.CreateCollection(ctx, spec, nil))
	}
	check(f, reserved.Ensure(ctx, f, reserved.Subjects))
	check(f, reserved.Ensure(ctx, f, reserved.Confirmations))
	for _, hash := range erased {
		check(f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, reserved.Subjects, hash, value.Lazy(`{"state":"closed"}`)),
			fabric.NewWrite(fabric.Insert, reserved.Confirmations, "1:"+hash, value.Object())}}))
	}
	d := Definition{Name: "p", id: "p", Scope: Scope{input: "chat"}, Text: `CREATE STREAM chat (text STRING);
		INSERT INTO lists SELECT list:collect(text) AS texts FROM chat WINDOW TUMBLING_LENGTH(30) OUTPUT ALL EVERY 2 EVENTS;`}
	d.RecordTracing(ctx, parent, nil)
	machine := env.Real()
	r := &pipelineRun{Config: &Config{Env: compute.Env{Fabric: f, DB: freeCPU{}, Traffic: new(compute.Traffic), Clock: machine.Clock, Rand: machine.Rand}}, program: newProgram(t, &d), core: f.Core()}
	r.erasures.pending, r.erasures.version = slices.Sorted(slices.Values(erased)), 1
	run, err := r.openLocal(ctx)
	check(run, err)
	chat, _ := f.FindStream("chat")
	key := fabric.SubscriptionKey(chat, SubscriptionPrefix+"p") // an erasure waits only for the tables of subscriptions
	check(f.CreateCollection(ctx, fabric.CollectionSpec{Name: fabric.PartitionsCollection, Type: fabric.DocumentCollection, System: true}, nil))
	check(f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, fabric.PartitionsCollection, key, value.Lazy(`{"id":"1"}`))}}))
	run.processor.cells.id = fabric.LocalSubscriptionTable(key, "1", "all")
	return unclearShard{run, t}
}

// process runs messages with some keys through the pipeline.
func (s unclearShard) process(keys ...string) {
	var out Output
	for _, key := range keys {
		out.add("chat", &codec.Message{Key: []byte(key), Payload: fmt.Appendf(nil, `{"text":"from %.9s"}`, key), JSON: true})
	}
	succeeds(s.t)(s.Fabric.Commit(s.t.Context(), fabric.Transaction{Messages: out.Messages()}))
	succeeds(s.t)(s.step(s.t.Context()))
}

// waits reports whether the state holds the purge of a subject.
func (s unclearShard) waits(hash string) bool {
	holdups, err := Holdups(s.Fabric, []string{hash})
	succeeds(s.t)(holdups, err)
	held, err := Undelivered(s.Fabric, fabric.Erasure{Subjects: []string{hash}})
	succeeds(s.t)(held, err)
	return len(holdups)+len(held) > 0
}

func (s unclearShard) pass() {
	time.Sleep(idleInterval)
	succeeds(s.t)(s, s.erase(s.t.Context(), nil))
}

func TestUntrackedRowWithABareKeyHoldsAPurge(t *testing.T) {
	t.Parallel()
	ana, bystander := region.RecordKey("s1of2:ana"), region.RecordKey("s1of2:bea")
	var crowd []string // their names exceed what a row records
	for i := range 30 {
		crowd = append(crowd, fmt.Sprintf("s1of2:%d%s", i, strings.Repeat("x", 200)))
	}
	for name, keys := range map[string][2][]string{"read after the pass": {crowd[:29], {"ana"}}, "untracked after the pass": {{"ana"}, crowd[:29]}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newUnclearShard(t, ana, bystander)
				s.process(keys[0]...)
				s.pass()
				s.process(keys[1]...)
				for _, when := range []string{"before", "after"} {
					if !s.waits(ana) || s.waits(bystander) {
						t.Errorf("%s the next pass: ana waits: %t, another subject: %t", when, s.waits(ana), s.waits(bystander))
					}
					s.pass()
				}
				s.process(crowd...) // both lists leave
				if s.pass(); s.waits(ana) {
					t.Error("the purge waits after the row has left")
				}
			})
		})
	}
}
