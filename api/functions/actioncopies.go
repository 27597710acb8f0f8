package functions

import (
	"context"
	"encoding/json"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/internal/scope/effect"
	"github.com/selvedge-db/selvedge/value"
)

// The message of an action is acknowledged only when its writes in other scopes have second copies. To run the action again for as long
// as an outage lasts would repeat its requests. So a finished action stores the writes that it waits for, and later deliveries only ask
// about those. It runs again if an eviction has discarded one.

const (
	uncopiedSuffix = "-uncopied"
	arrivalTimeout = time.Second // how long a member waits for a write that it is asked about
)

// uncopiedWrite is a transaction of an action that only one member of its scope had.
type uncopiedWrite struct {
	Scope  string `json:"scope"`
	Commit string `json:"commit"` // a version vector
}

// runActionOnce is runAction, and fails for a message that must not be acknowledged yet.
func (h *functionHost) runActionOnce(j *job) (result []byte, err error) {
	if j.Marker == "" || j.Routing == nil {
		return h.runAction(j, false)
	}
	doc, finished, err := readRecord(h.ctx, h.call.Fabric, function.Replies, j.Marker+uncopiedSuffix)
	if err != nil {
		return nil, err
	}
	m := effect.At(effect.Commit)
	if finished {
		m = effect.At(effect.Confirm)
	}
	var waiting uncopiedWrite
	err = m.Run(func(step effect.Step) (r effect.Reply, err error) {
		switch step {
		case effect.Confirm:
			r.Fate, waiting, err = h.confirm(doc)
		case effect.Commit:
			result, err = h.runAction(j, finished)
			if r.Fate = effect.Copied; len(h.scopes.uncopied) > 0 {
				r.Fate, waiting = effect.Uncopied, h.scopes.uncopied[0]
			}
		}
		return r, err
	})
	if err == nil && m.Fate() == effect.Uncopied {
		return nil, locationroute.RegionError(waiting.Scope, "the action has finished, and its message waits until a second location has its writes").
			WithHelp("Bring another location back, or evict it.")
	}
	return result, err
}

func (h *functionHost) storeUncopied(j *job) error {
	text, _ := json.Marshal(h.scopes.uncopied) // strings always encode
	commits, err := value.Parse(text, value.DefaultLimits)
	if err != nil {
		return err
	}
	return writeRecord(h.ctx, h.call, function.Replies, j.Marker+uncopiedSuffix, Of(h.service).newRecord(markerRetentionMs).With("commits", commits))
}

func decodeUncopied(doc value.Value) (writes []uncopiedWrite, err error) {
	commits, _ := doc.Get("commits")
	err = json.Unmarshal(value.AppendJSON(nil, commits), &writes)
	return writes, err
}

// confirm returns the first of the stored writes that has no second copy, and its fate.
func (h *functionHost) confirm(doc value.Value) (effect.Fate, uncopiedWrite, error) {
	writes, err := decodeUncopied(doc)
	for _, w := range writes {
		answer, err := Of(h.service).send(h.ctx, h.call, w.Scope, "", &request{Kind: kindConfirm, Commit: w.Commit})
		switch {
		case hasCode(err, api.RegionNotFound): // a dropped region needs no copy
		case hasCode(err, api.BadParameter): // a member that runs 0.4.0 cannot tell, and an error would make the finished action a fault
		case err != nil || answer.Fate != effect.Copied:
			return answer.Fate, w, err
		}
	}
	return effect.Copied, uncopiedWrite{}, err
}

// uncopiedCommits waits for a second copy of this member's commits. It returns them as a version vector if none comes, or else "".
func (f Verbs) uncopiedCommits(ctx context.Context, c *api.Call) string {
	self, _ := c.Fabric.Membership()
	own := clock.VectorOf(clock.Row{Origin: self, Time: c.Fabric.Seen().At(self)})
	if api.ContinuationsOf(f.service).AwaitSecondCopyOf(ctx, c, own) == nil {
		return ""
	}
	return own.String()
}

// fateOf answers kindConfirm at any member.
func (f Verbs) fateOf(ctx context.Context, in call.Inbound, commit string) (effect.Fate, error) {
	commits, err := clock.ParseVector(commit)
	if err != nil {
		return effect.Uncopied, api.Fail(api.BadParameter, "the forwarded call of a function is malformed")
	}
	limited, cancel := context.WithTimeout(ctx, arrivalTimeout)
	defer cancel()
	switch recalled, err := in.Fabric.Resume(limited, commits); {
	case err == nil && len(recalled.Lost) > 0:
		return effect.Lost, nil
	case err != nil || api.ContinuationsOf(f.service).AwaitSecondCopy(ctx, systemCall(in)) != nil:
		return effect.Uncopied, nil
	}
	return effect.Copied, nil
}
