package queue

import (
	"cmp"
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// executor runs one step in the scope of its call.
type executor struct {
	*step
	service *api.Service
	call    *api.Call

	takeover *takeoverRecord // as this step has last committed it; nil at the pinned incarnation
	fence    fenceRecord
	obsolete []string // the keys of acknowledged outcomes, which the next commit removes
}

func execute(ctx context.Context, service *api.Service, c *api.Call, s *step) (a answer, err error) {
	if s.Kind != stepRecall {
		if a.Executor, a.Takeover, err = s.Pin.executor(ctx, c); a.Executor != "" || err != nil {
			return a, err
		}
		if err = s.Pin.checkDiskIsCurrent(ctx, service, c); err == nil {
			err = reserved.Ensure(ctx, c.Fabric, reserved.Devices)
		}
	}
	if _, exists := c.Fabric.Collection(reserved.Devices); !exists && s.Kind == stepRecall || err != nil {
		return a, err
	}
	unlock, err := service.Compute.DeployLocks.Lock(ctx, c.Work(), c.Fabric, "queue", s.Device)
	if err != nil {
		return a, err
	}
	defer unlock()
	x := &executor{step: s, service: service, call: c}
	if s.CheckAccount {
		err = x.read(ctx, x.checkAccount)
	}
	if err == nil && a.Takeover {
		err = x.takeOver(ctx)
	}
	if err == nil {
		err = x.read(ctx, x.loadState)
	}
	switch {
	case err != nil:
	case s.Kind == stepRecall:
		err = x.recall(ctx, &a)
	case s.Attempt < x.fence.Attempt && (s.Kind != stepFence || s.Attempt > 0):
		err = errOvertaken()
	case s.Kind == stepFence:
		err = x.raiseFence(ctx, &a)
	case s.Kind == stepAnnounce:
		x.fence.Scopes[s.Scope] = max(x.fence.Scopes[s.Scope], s.Last)
		err = x.storeFence(ctx)
	default:
		err = x.run(ctx, &a)
	}
	return a, err
}

func errOvertaken() error {
	return api.Fail(api.Overloaded, "another request of the device has overtaken this one: send one at a time")
}

// read calls use with the current state, and waits until that is durable.
func (x *executor) read(ctx context.Context, use func(*fabric.View) error) error {
	v := x.call.Fabric.View()
	return cmp.Or(use(v), x.call.ObserveDurable(ctx, v), v.Close())
}

// checkFloor refuses a delayed duplicate. It must use the view in which the caller finds an outcome missing.
func (x *executor) checkFloor(v *fabric.View) (int64, error) {
	floor, err := x.floor(v)
	if err == nil && x.First > 0 && x.First <= floor {
		err = api.Fail(api.BadParameter, "the device has acknowledged the entries up to seq %d, so seq %d is not run again", floor, x.First).
			WithHelp("Continue above that number. A new queue needs a new device name.")
	}
	return floor, err
}

func (x *executor) loadState(v *fabric.View) error {
	floor, err := x.checkFloor(v)
	if err != nil {
		return err
	}
	if x.obsolete, err = x.outcomeKeys(v, floor+1, x.Acknowledged); err != nil {
		return err
	}
	waiting, err := x.outcomeKeys(v, x.Acknowledged+1, max(x.First-1, 0))
	later, laterErr := x.outcomeKeys(v, x.Last+1, MaxSeq)
	if err = cmp.Or(err, laterErr); err != nil || x.Kind == stepRecall {
		return err
	}
	if floor == 0 && len(x.obsolete) == 0 {
		err = x.checkStorage()
	}
	if max(len(waiting), len(later)) >= MaxEntries {
		return api.Fail(api.BadParameter, "at least %d outcomes of the device are not acknowledged: raise acknowledged", MaxEntries)
	}
	x.fence.Scopes = map[string]int64{}
	return cmp.Or(err, load(v, reserved.Devices, x.fenceKey(x.call.Fabric.Scope.Region), &x.fence))
}

// checkStorage precedes the records that no acknowledgement removes. Even refused entries leave those.
func (x *executor) checkStorage() error {
	if err := x.call.Work().CheckStorage(); err != nil {
		return api.Fail(api.TenantLimit, "the queue cannot store the records of this device: %v", err)
	}
	return nil
}

// takeOver locks the device in this scope. The commit brings the home of the lock here, and with it all that its earlier holders have run.
func (x *executor) takeOver(ctx context.Context) error {
	if err := cmp.Or(x.checkStorage(), reserved.Ensure(ctx, x.call.Fabric, reserved.Takeovers)); err != nil {
		return err
	}
	origin, _ := x.call.Fabric.Membership()
	_, err := x.service.RunTx(ctx, x.call, stream.Acks{}, func() error {
		r := new(takeoverRecord)
		if err := load(x.call.Tx().View(), reserved.Takeovers, x.Device, r); err != nil {
			return err
		}
		if n := len(r.Claims) - 1; n >= 0 && r.Claims[n].Origin == origin && r.Claims[n].First <= x.First && x.First <= r.Claims[n].Last+1 {
			r.Claims[n].Last = max(r.Claims[n].Last, x.Last)
		} else {
			r.Claims = append(r.Claims, claim{x.First, x.Last, origin})
		}
		r.Commits++
		x.takeover = r
		return store(x.call.Tx(), fabric.Upsert, reserved.Takeovers, x.Device, r)
	})
	return err
}

// commit runs write in a transaction. revise puts the committed revisions into its results.
func (x *executor) commit(ctx context.Context, write func(*fabric.Tx) error) (revise func([]byte) []byte, err error) {
	revise, err = x.service.RunTx(ctx, x.call, stream.Acks{}, func() error {
		if err := write(x.call.Tx()); err != nil {
			return err
		}
		return x.beforeCommit(x.call.Tx())
	})
	if err == nil {
		x.afterCommit()
	}
	return revise, x.call.RedactError(err)
}

// beforeCommit makes a transaction depend on the lock of a takeover, and lets it remove the acknowledged outcomes.
func (x *executor) beforeCommit(tx *fabric.Tx) error {
	if x.takeover != nil {
		var r takeoverRecord
		if err := load(tx.View(), reserved.Takeovers, x.Device, &r); err != nil || r.Commits != x.takeover.Commits {
			return cmp.Or(err, errOvertaken())
		}
		r.Commits++
		if err := store(tx, fabric.Upsert, reserved.Takeovers, x.Device, r); err != nil {
			return err
		}
	}
	if len(x.obsolete) == 0 {
		return nil
	}
	for _, key := range x.obsolete {
		w := fabric.NewWrite(fabric.Remove, reserved.Devices, key, value.Null())
		w.IgnoreAbsent = true
		if _, err := tx.Write(w); err != nil {
			return err
		}
	}
	origin, _ := x.call.Fabric.Membership()
	floor, err := x.floor(tx.View())
	return cmp.Or(err, store(tx, fabric.Upsert, reserved.Devices, x.floorKey(origin), floorRecord{max(floor, x.Acknowledged)}))
}

func (x *executor) afterCommit() {
	if x.obsolete = nil; x.takeover != nil {
		x.takeover.Commits++
	}
}

// record stores the outcomes of the first tasks. Its reads make the commit fail if another one decides them first, such as that of
// a request which has timed out.
func (x *executor) record(tx *fabric.Tx, tasks []task, outcomes ...Outcome) error {
	r, repeated := newOutcomeRecord(tasks, outcomes, tx.Placeholder()), false
	floor, floorErr := x.floor(tx.View())
	err := x.eachDecided(tx.View(), r.First, r.Last, func(decided) bool {
		repeated = true
		return false
	})
	if err = cmp.Or(err, floorErr); err != nil || repeated || r.First <= floor {
		return cmp.Or(err, errOvertaken())
	}
	err = store(tx, fabric.Insert, reserved.Devices, x.outcomeKey(r.Last), r)
	if r.Result = ""; fabric.CodeOf(err) == fabric.TooLarge {
		err = store(tx, fabric.Insert, reserved.Devices, x.outcomeKey(r.Last), r)
	}
	return err
}

// recorded returns outcomes that the step's tasks have already. It stops when they fill a reply.
func (x *executor) recorded(ctx context.Context) (map[int64]decided, error) {
	found, bytes := map[int64]decided{}, 0
	if len(x.Tasks) == 0 {
		return found, nil
	}
	err := x.read(ctx, func(v *fabric.View) error {
		return x.eachDecided(v, x.Tasks[0].Seq, x.Tasks[len(x.Tasks)-1].Seq, func(d decided) bool {
			found[d.Seq], bytes = d, bytes+len(d.Text)
			return bytes < maxReplyBytes
		})
	})
	if err == nil && len(found) > 0 {
		err = x.call.ConfirmRepeat(ctx)
	}
	return found, err
}

func (x *executor) recall(ctx context.Context, a *answer) error {
	if len(x.Tasks) == 0 { // the request only acknowledges
		_, err := x.commit(ctx, func(*fabric.Tx) error { return nil })
		return err
	}
	found, err := x.recorded(ctx)
	if err != nil {
		return err
	}
	for i := range x.Tasks {
		if d, ok := found[x.Tasks[i].Seq]; ok {
			a.Outcomes = append(a.Outcomes, d.outcomeFor(&x.Tasks[i]))
		}
	}
	return nil
}

func (x *executor) storeFence(ctx context.Context) error {
	_, err := x.commit(ctx, func(tx *fabric.Tx) error {
		key := x.fenceKey(x.call.Fabric.Scope.Region)
		var stored fenceRecord
		if err := load(tx.View(), reserved.Devices, key, &stored); err != nil || stored.Attempt > x.fence.Attempt {
			return cmp.Or(err, errOvertaken())
		}
		return store(tx, fabric.Upsert, reserved.Devices, key, x.fence)
	})
	return err
}

// raiseFence reads only after its commit, which follows those of all earlier attempts.
func (x *executor) raiseFence(ctx context.Context, a *answer) error {
	a.Attempt = cmp.Or(x.Attempt, max(x.fence.Attempt+1, x.service.Now())) // the time exceeds numbers that were lost with an incarnation
	x.fence.Attempt = a.Attempt
	if err := x.storeFence(ctx); err != nil {
		return err
	}
	for scope, last := range x.fence.Scopes {
		if last >= x.First {
			a.Scopes = append(a.Scopes, scope)
		}
	}
	return x.read(ctx, func(v *fabric.View) error {
		_, err := x.checkFloor(v)
		return cmp.Or(err, x.eachDecided(v, x.First, x.Last, func(d decided) bool {
			a.Decided = append(a.Decided, d.Seq)
			return true
		}))
	})
}
