package spanning

import (
	"cmp"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/fabric/schema"
)

// Call is a request with its address.
type Call struct {
	Target   string // a scope; empty for the parent fabric
	Location string // empty for any member
	Scans    bool   // the answer reads a whole index, so it may take long
	Request
}

// Step is the output of a machine. Its driver waits for a random part of Pause, makes the calls in any order, and passes their
// replies to Then. A step without Then is the last.
type Step struct {
	Pause time.Duration
	Calls []Call
	Then  func([]Reply) Step
	Err   error
}

// Busy is the error of a machine that may succeed when it is started again.
type Busy string

func (b Busy) Error() string { return string(b) }

// IsBusy reports whether err is Busy.
func IsBusy(err error) bool { return err != nil && errors.As(err, new(Busy)) }

// backoff is the pause before a round. Rivals fence each other until one is early enough.
func backoff(earlierRounds int) time.Duration {
	if earlierRounds == 0 {
		return 0
	}
	return time.Millisecond << min(earlierRounds+1, 9)
}

func newCall(k *schema.SpanningKey, target string, r Request) Call {
	r.Collection, r.ID = k.Collection, k.ID
	return Call{Target: target, Request: r}
}

func callEach(k *schema.SpanningKey, targets []string, r Request) (calls []Call) {
	for _, target := range targets {
		calls = append(calls, newCall(k, target, r))
	}
	return calls
}

// ask makes calls, follows one redirect for each, and continues if all have succeeded.
func ask(calls []Call, then func([]Reply) Step) Step {
	if len(calls) == 0 {
		return then(nil)
	}
	return Step{Calls: calls, Then: func(replies []Reply) Step {
		var redirected []Call
		for i, call := range calls {
			switch r := &replies[i]; {
			case r.Err != nil:
				return Step{Err: r.Err}
			case r.Busy != "" || r.Redirect != "" && call.Location != "":
				return Step{Err: Busy(cmp.Or(r.Busy, "another location has to decide"))}
			case r.Redirect != "":
				call.Location = r.Redirect
				redirected = append(redirected, call)
			case len(call.Items) > 0 && len(r.Items) != len(call.Items):
				return Step{Err: errors.New("the reply does not match the request")}
			}
		}
		return ask(redirected, func(rest []Reply) Step {
			for i := range replies {
				if replies[i].Redirect != "" {
					replies[i], rest = rest[0], rest[1:]
				}
			}
			return then(replies)
		})
	}}
}

// batch groups items into calls, and remembers a T for each.
type batch[T any] struct {
	request Request
	calls   []Call
	owners  [][]T
}

func (b *batch[T]) add(k *schema.SpanningKey, target string, item Item, owner T) *Call {
	return b.addTo(k.Collection, k.ID, target, item, owner)
}

func (b *batch[T]) addTo(collection, id, target string, item Item, owner T) *Call {
	i := len(b.calls) - 1
	for i >= 0 && (b.calls[i].Target != target || b.calls[i].ID != id || b.calls[i].Collection != collection) {
		i--
	}
	if i < 0 || len(b.calls[i].Items) == PageSize {
		b.request.Collection, b.request.ID = collection, id
		i, b.calls, b.owners = len(b.calls), append(b.calls, Call{Target: target, Request: b.request}), append(b.owners, nil)
	}
	b.calls[i].Items, b.owners[i] = append(b.calls[i].Items, item), append(b.owners[i], owner)
	return &b.calls[i]
}

// send makes the calls, visits the answer to each item, and continues.
func (b *batch[T]) send(visit func(owner T, target string, r *Reply, answer *Item), then func() Step) Step {
	return ask(b.calls, func(replies []Reply) Step {
		for i := range replies {
			for j, owner := range b.owners[i] {
				visit(owner, b.calls[i].Target, &replies[i], &replies[i].Items[j])
			}
		}
		return then()
	})
}
