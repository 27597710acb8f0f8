package node

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/election"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
)

const (
	methodRestorePoll = "restore-poll"
	restorePollMs     = 500
)

// restoreElections runs package election for the restored fabrics of a starting location. All locations open their fabrics in the same
// order, so they never wait for each other in a cycle.
type restoreElections struct {
	node       *Node
	planet     []string // the members of the restored system fabric, which may not have rejoined it yet
	mu         sync.Mutex
	candidates map[string]*election.Report // by fabric id: the restored copies that have neither continued nor rejoined
	reason     string                      // why the start waits, for the health page
}

// load finds the candidates. Until then, the location answers polls as a member, which only delays the others.
func (e *restoreElections) load(regs []registration) error {
	n, candidates := e.node, map[string]*election.Report{}
	for _, reg := range regs {
		if !reg.Restored || reg.Alone || reg.Self == 0 {
			continue
		}
		core, err := fabric.OpenCore(n.db, fabric.Options{Number: reg.Number, Random: n.env.Rand.Uint64})
		if err != nil {
			return err
		}
		if reg.ID == systemID {
			for _, m := range core.Members().Remaining() {
				e.planet = append(e.planet, m.Name)
			}
		}
		r := e.emptyReport(reg.ID)
		switch len(core.Members().Counted()) {
		case 0: // it was being copied
		case 1: // see continuesAlone
			continue
		default:
			r.Newest, r.Logs = core.VisibleVector().Newest(), core.VisibleVector()
		}
		candidates[reg.ID] = &r
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.candidates = candidates
	return nil
}

// continuesAlone reports whether a restored fabric needs no election. A backup of its only member needs one if the directory has
// since given the fabric to another location. It becomes a candidate only then, so that nobody wins against a copy that continues anyway.
func (e *restoreElections) continuesAlone(ctx context.Context, reg registration, core *fabric.Core) (bool, error) {
	n, members := e.node, len(core.Members().Counted())
	if members != 1 || reg.Alone || reg.ID == systemID {
		return members == 1 || members > 1 && reg.Alone, nil
	}
	for !n.fabricByID(systemID).holdsAll() {
		if err := env.Sleep(ctx, n.env.Clock, joinRetry); err != nil {
			return false, err
		}
	}
	l, _, err := n.regions.reader().find(named{ID: reg.ID, Tenant: reg.Tenant, Name: reg.Name})
	for _, name := range slices.AppendSeq(slices.Clone(e.planet), maps.Keys(everywhere(n))) {
		if l.Locations[name] && name != n.cfg.Location.Name {
			r := e.emptyReport(reg.ID)
			r.Newest, r.Logs = core.VisibleVector().Newest(), core.VisibleVector()
			e.mu.Lock()
			e.candidates[reg.ID] = &r
			e.mu.Unlock()
			return false, nil
		}
	}
	return true, err
}

func (e *restoreElections) emptyReport(id string) election.Report {
	return election.Report{Fabric: id, Location: e.node.cfg.Location.Name, Pollers: map[string]string{}}
}

// serve answers the poll of another location.
func (e *restoreElections) serve(from string, body []byte) ([]byte, error) {
	var caller election.Report
	if err := json.Unmarshal(body, &caller); err != nil {
		return nil, &mesh.CallError{Code: "malformed", Message: err.Error()}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if own := e.candidates[caller.Fabric]; own != nil {
		own.Pollers[from] = caller.Address
		return json.Marshal(own)
	}
	reg, _, err := e.node.registry.fabric(caller.Fabric)
	if err != nil {
		return nil, err
	}
	own := e.emptyReport(caller.Fabric)
	own.Member = reg.Self != 0
	return json.Marshal(own)
}

// joinOrElect asks to join, and polls between the attempts. The reply is valid if the outcome is election.Join.
func (e *restoreElections) joinOrElect(ctx context.Context, reg registration, members []member.Member) (election.Outcome, cluster.JoinReply, error) {
	join, outcome, due := e.node.joinAs(reg), election.Join, int64(0)
	_, err := e.node.run(ctx, func(now int64, last cluster.Outcome) cluster.Effect {
		effect := join.Next(now, last)
		if _, failed := effect.(cluster.Sleep); !failed || now < due {
			return effect
		}
		// Without any copy of the system fabric the location cannot start.
		if o := e.poll(ctx, reg, members); o == election.Continue || o == election.Lost && reg.ID != systemID {
			outcome = o
			return cluster.Done{}
		}
		due = e.node.env.Clock.Monotonic().Milliseconds() + restorePollMs
		return effect
	}, nil)
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.candidates, reg.ID)
	e.reason = ""
	return outcome, join.Reply, err
}

// voters names the locations that could hold a fabric. They are unknown while the directory is being copied.
func (e *restoreElections) voters(reg registration, members []member.Member) (names []string, known bool) {
	n := e.node
	if reg.ID == systemID {
		for _, m := range members {
			names = append(names, m.Name)
		}
		return names, true
	}
	if !n.fabricByID(systemID).holdsAll() {
		return nil, false
	}
	// The listing has the locations that have not rejoined the planet yet. The others may be handing the fabric over.
	l, _, err := n.regions.reader().find(named{ID: reg.ID, Tenant: reg.Tenant, Name: reg.Name})
	for name, listed := range l.Locations {
		if listed {
			names = append(names, name)
		}
	}
	if l.Everywhere { // such a listing follows the planet's members, and the winner of the system fabric has evicted them
		names = append(names, e.planet...)
	}
	return slices.AppendSeq(names, maps.Keys(everywhere(n))), err == nil
}

func (e *restoreElections) poll(ctx context.Context, reg registration, members []member.Member) election.Outcome {
	voters, known := e.voters(reg, members)
	addresses := e.node.joinTargets(reg)
	e.mu.Lock()
	own := e.candidates[reg.ID]
	if own == nil || !known {
		e.mu.Unlock()
		return election.Undecided
	}
	addresses = slices.AppendSeq(addresses, maps.Values(own.Pollers))
	e.mu.Unlock()
	replies, unanswered := e.ask(ctx, reg.ID, addresses)

	// The decision and the end of the candidacy are one step, so a poller is either considered or told of a member.
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, r := range replies {
		maps.Copy(own.Pollers, r.Pollers)
	}
	delete(own.Pollers, own.Location)
	outcome, silent := election.Decide(*own, voters, replies)
	reason := "the anchor of a fabric to admit it: if the anchor is lost and other members run, let one of them take over"
	switch outcome {
	case election.Continue:
		// A location that has joined since the backups is known only from the configuration.
		silent = slices.DeleteFunc(unanswered, func(address string) bool { return !slices.Contains(e.node.cfg.Mesh.Join, address) })
		if reg.ID == systemID && len(silent) > 0 {
			outcome, reason = election.Undecided, "addresses in mesh.join, which its log names: start those locations, or remove the addresses"
			break
		}
		if others := election.Unmerged(*own, replies); len(others) > 0 {
			e.node.log.Warn("older backups may have writes that the newest lacks: keep them, and compare with selvedge restore --collection --as",
				"fabric", reg.ID, "locations", others)
		}
		delete(e.candidates, reg.ID)
		return outcome
	case election.Undecided:
		reason = fmt.Sprintf("%d of the other locations, which its log names: start each from its backup or with an empty folder, and put new addresses into mesh.join", len(silent))
	case election.Lost:
		reason = "a complete copy of a fabric: restore another backup"
	}
	if reason = "this location was restored from a backup, and waits for " + reason; reason != e.reason {
		e.reason = reason
		e.node.log.Warn(reason, "fabric", reg.ID, "locations", silent)
	}
	return outcome
}

// ask returns the reports of the locations that answer, and the other addresses. An older version does not answer.
func (e *restoreElections) ask(ctx context.Context, id string, addresses []string) (replies []election.Report, unanswered []string) {
	request := e.emptyReport(id)
	request.Address = e.node.cfg.Mesh.Advertise
	body, _ := json.Marshal(request) // these types cannot fail
	var calls sync.WaitGroup
	var mu sync.Mutex
	slots := make(chan struct{}, maxParallelSurveys)
	slices.Sort(addresses)
	for _, address := range slices.Compact(addresses) {
		slots <- struct{}{}
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
			defer cancel()
			reply, err := e.node.transport.Call(ctx, address, methodRestorePoll, body)
			<-slots
			var r election.Report
			mu.Lock()
			defer mu.Unlock()
			if err == nil && json.Unmarshal(reply, &r) == nil {
				replies = append(replies, r)
			} else {
				unanswered = append(unanswered, address)
			}
		})
	}
	calls.Wait()
	return replies, unanswered
}

// waitReason says why the start waits, or returns "". Anybody may read it, so it names no fabric or location.
func (e *restoreElections) waitReason() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.reason
}
