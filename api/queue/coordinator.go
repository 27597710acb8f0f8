package queue

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/region"
)

const (
	// A request begins no further work after this time, or with this many bytes of outcomes.
	maxRunTime    = 2 * time.Second
	maxReplyBytes = 4 << 20
	// maxStepBytes limits the entries that travel to an executor together.
	maxStepBytes = 1 << 20
	// recallTimeout limits the search for outcomes that an executor can give as well.
	recallTimeout = time.Second
)

// coordinator runs one request in the parent fabric.
type coordinator struct {
	head
	service  *api.Service
	request  *api.Request
	call     *api.Call
	regions  []regional.Info
	location string

	tasks    []task
	outcomes []Outcome
	bytes    int // of the outcomes

	decidedIn map[int64]string  // the scopes in which earlier attempts have recorded entries
	announced map[string]bool   // the scopes that the parent's fence lists for this attempt
	executors map[string]string // by scope, once they are known
}

func newCoordinator(r *api.Request, in *Request, pinned pin) *coordinator {
	_, account := callerOf(r.Call.Identity)
	co := &coordinator{service: r.Service(), request: r, call: r.Call, regions: r.Service().Scopes.Resolver(r.Call).Regions,
		head:      head{Device: account + "." + hash([]byte(pinned.Caller+in.Device)), Pin: pinned, Acknowledged: in.Acknowledged},
		decidedIn: map[int64]string{}, announced: map[string]bool{"": true}, executors: map[string]string{}}
	for _, e := range in.Entries {
		t := task{Entry: e}
		switch {
		case e.Upload: // it gets another descriptor if the device uploads again
			t.Digest = uploadDigest
		case !e.Cancel:
			t.Digest = hash(e.Text)[:digestLength]
		}
		co.tasks = append(co.tasks, t)
		co.First, co.Last = cmp.Or(co.First, e.Seq), e.Seq
	}
	markRepeated(co.tasks)
	return co
}

func stopTime(ctx context.Context, s *api.Service) time.Duration {
	return s.Monotonic() + min(maxRunTime, mesh.TimeLeft(ctx, env.RealClock())/3)
}

// run decides entries until one cannot be decided or the reply is due.
func (co *coordinator) run(ctx context.Context, current pin) error {
	co.location = current.Location
	stopAt := stopTime(ctx, co.service)
	if len(co.tasks) == 0 || co.Pin.Location != current.Location || !maps.Equal(co.Pin.Members, current.Members) || co.Pin.predatesStart(co.service) {
		if co.recall(ctx, current); len(co.outcomes) > 0 || len(co.tasks) == 0 { // the rest may have to wait
			return nil
		}
	}
	if err := co.beginAttempt(ctx); err != nil {
		return err
	}
	for {
		scope, tasks, limitErr := co.nextStep(ctx)
		if len(tasks) == 0 {
			return limitErr
		}
		outcomes, err := co.follow(ctx, scope, tasks)
		for _, o := range outcomes {
			co.audit(&co.tasks[len(co.outcomes)].Entry, o)
			co.add(o)
		}
		if limitErr != nil || len(outcomes) < len(tasks) || co.bytes >= maxReplyBytes || co.service.Monotonic() >= stopAt {
			return err
		}
		if last := len(tasks) - 1; tasks[last].endsRequest(outcomes[last]) {
			return nil
		}
	}
}

func (co *coordinator) add(o Outcome) {
	co.outcomes, co.bytes = append(co.outcomes, o), co.bytes+len(o.Text)
}

// recall answers from replicated records, so that an entry whose outcome has arrived does not need its executor.
func (co *coordinator) recall(ctx context.Context, current pin) {
	ctx, cancel := context.WithTimeout(ctx, recallTimeout)
	defer cancel()
	var wanted []task
	for i := range co.tasks {
		wanted = append(wanted, task{Entry: Entry{Seq: co.tasks[i].Seq}, Digest: co.tasks[i].Digest})
	}
	found := map[int64]Outcome{}
	for _, scope := range append([]string{""}, co.regionNames()...) {
		if api.ContinuationsOf(co.service).CheckPolicy(co.call, scope) != nil {
			continue
		}
		a, _ := co.sendTo(ctx, scope, current.locationIn(scope), &step{Kind: stepRecall, Tasks: wanted}) // the executor is asked next
		for _, o := range a.Outcomes {
			found[o.Seq] = o
		}
	}
	for i := range co.tasks {
		o, ok := found[co.tasks[i].Seq]
		if !ok {
			return
		}
		co.add(o)
	}
}

// regionNames lists the regions, those of this location first.
func (co *coordinator) regionNames() []string {
	var local, remote []string
	for _, info := range co.regions {
		if info.Member {
			local = append(local, info.Name)
		} else {
			remote = append(remote, info.Name)
		}
	}
	return append(local, remote...)
}

// beginAttempt stops the earlier attempts in every scope that they may have reached, and learns what they have decided. The scope of
// an entry can depend on the data, so this attempt might otherwise run it in a second one.
func (co *coordinator) beginAttempt(ctx context.Context) error {
	if len(co.regions) == 0 {
		if _, hadRegions, err := co.call.Fabric.Get(ctx, reserved.Devices, co.fenceKey("")); !hadRegions {
			return err
		}
	}
	parent, err := co.fence(ctx, "")
	for _, name := range co.regionNames() {
		if err == nil && (parent.Takeover || slices.Contains(parent.Scopes, name)) { // the list may have ended with its incarnation
			_, err = co.fence(ctx, name)
		}
	}
	return err
}

func (co *coordinator) fence(ctx context.Context, scope string) (answer, error) {
	a, err := co.send(ctx, scope, &step{Kind: stepFence})
	co.Attempt = a.Attempt
	for _, seq := range a.Decided {
		co.decidedIn[seq] = scope
	}
	return a, err
}

// nextStep admits the next entries that share a scope. A call goes alone, so that its processor time counts before the next is admitted.
func (co *coordinator) nextStep(ctx context.Context) (scope string, tasks []task, _ error) {
	bytes := 0
	for i := len(co.outcomes); i < len(co.tasks); i++ {
		t, alone := co.tasks[i], len(tasks) == 0
		target, err := co.route(&t, alone)
		if bytes += len(t.Text); !alone && (err != nil || target != scope || t.Call != "" || tasks[0].Call != "" || bytes > maxStepBytes) {
			break
		}
		if err == nil {
			op, _ := t.operation()
			err = co.request.AdmitPart(ctx, op, i == 0)
		}
		if err != nil {
			return scope, tasks, err
		}
		scope, tasks = target, append(tasks, t)
	}
	return scope, tasks, nil
}

// follow runs entries in a scope, and takes a call on to the scope that it turns out to need.
func (co *coordinator) follow(ctx context.Context, scope string, tasks []task) ([]Outcome, error) {
	for restricted := false; ; tasks[0].Moves++ {
		if err := api.ContinuationsOf(co.service).CheckPolicy(co.call, scope); err != nil {
			if !restricted || !isFinal(err) { // a member of the region can run it
				return nil, err
			}
			scope = co.refuse(&tasks[0], err) // that member would send the device back
		}
		if !co.announced[scope] {
			if _, err := co.send(ctx, "", &step{Kind: stepAnnounce, Scope: scope}); err != nil {
				return nil, err
			}
			co.announced[scope] = true
		}
		a, err := co.send(ctx, scope, &step{Kind: stepRun, Tasks: tasks})
		if err != nil || a.Next == nil {
			return a.Outcomes, err
		}
		info, err := co.service.Scopes.Find(co.call, scope)
		restricted = restricted || err == nil && !info.Releases(region.RowData)
		scope = *a.Next
	}
}
