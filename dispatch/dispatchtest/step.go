package dispatchtest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

// step is a request with its expected outcome.
type step struct {
	command              Command
	collection, argument string
	want                 string // a result in the form of summarize, or the code of an error, with "@N" if it names an item
	caller               caller
	key                  string // for idempotency
	deadline             time.Duration
	inRegion             bool // it names the first region or shard, if there is one
	parts                int  // the regions that it is split over, if the collection is placed
	unadmitted           bool // it is refused before it counts as usage
}

func do(command Command, collection, argument, want string) step {
	return step{command: command, collection: collection, argument: cmp.Or(argument, "null"), want: cmp.Or(want, "null"), caller: admin, deadline: patience}
}

// refuse returns a step that fails before its admission.
func refuse(who caller, command Command, collection, argument string, code errcode.Code) step {
	s := do(command, collection, argument, string(code)).as(who)
	s.unadmitted = true
	return s
}

func (s step) as(who caller) step {
	s.caller = who
	return s
}

// keyed adds an idempotency key. A script sends such a step twice, and expects the same reply.
func (s step) keyed(key string) step {
	s.key = key
	return s
}

func (s step) split(parts int) step {
	s.parts = parts
	return s
}

func (s step) wanting(outcome string) step {
	s.want = outcome
	return s
}

func (s step) within(deadline time.Duration) step {
	s.deadline = deadline
	return s
}

func (s step) regional() step {
	s.inRegion = true
	return s
}

func (s step) String() string {
	return fmt.Sprintf("%s %s %s as %s", s.command, s.collection, s.argument, s.caller)
}

// send returns the outcome of a step, whatever the step expects.
func (c connection) send(s step) (value.Value, error) {
	ctx, cancel := context.WithTimeout(context.Background(), s.deadline+patience)
	defer cancel()
	return c.sendUntil(ctx, s)
}

func (c connection) sendUntil(ctx context.Context, s step) (value.Value, error) {
	d := c.dataset
	argument, err := value.Parse([]byte(d.names.Replace(s.argument)), value.DefaultLimits)
	if err != nil {
		return value.Null(), err
	}
	r := Request{Command: s.command, Collection: d.names.Replace(s.collection), Argument: argument, Deadline: s.deadline}
	if s.key != "" {
		r.IdempotencyKey = d.gateway.Name + " " + s.key // the datasets of a tenant share their user
	}
	if s.inRegion {
		r.Region = d.scopes()[0]
	}
	return c.client.Do(ctx, r)
}

// check sends a step, and fails unless it has the expected outcome.
func (c connection) check(s step) (value.Value, error) {
	result, err := c.send(s)
	got := summarize(result).String()
	if refusal, ok := errors.AsType[*errcode.Error](err); ok {
		got = summarizeError(s.command, refusal)
	} else if err != nil {
		return result, fmt.Errorf("%s: %w", s, err)
	}
	if want := c.dataset.names.Replace(s.want); got != want {
		return result, errors.Join(fmt.Errorf("%s: got %s, want %s", s, got, want), err)
	}
	return result, nil
}

// checkAll stops at the first step that has another outcome than expected.
func (c connection) checkAll(steps ...step) error {
	for _, s := range steps {
		if _, err := c.check(s); err != nil {
			return err
		}
	}
	return nil
}

func summarizeError(command Command, e *errcode.Error) string {
	text := string(e.Code)
	if e.Index >= 0 {
		text += fmt.Sprint("@", e.Index)
	}
	if e.InDoubt {
		text += " in doubt"
	}
	// A query over several regions has no member that the client could turn to.
	if e.Code == errcode.OutsideRegion && command != Query && (e.Region == "" || len(e.URLs) == 0) {
		text += " without the region's members"
	}
	return text
}

// summarize sorts members, and drops those that differ between runs. It reduces a receipt to its key, and a failed item to its code.
func summarize(v value.Value) value.Value {
	if v.Kind() == value.KindArray {
		var items []value.Value
		for _, item := range v.Items() {
			items = append(items, summarize(item))
		}
		return value.Array(items...)
	}
	if v.Kind() != value.KindObject {
		return v
	}
	if code, failed := v.Get("errorCode"); failed {
		return code
	}
	var members []value.Member
	for _, m := range v.Members() {
		if !slices.Contains([]string{"_id", "_rev", "_oldRev", "expireAt"}, m.Name) {
			members = append(members, value.Member{Name: m.Name, Value: summarize(m.Value)})
		}
	}
	if len(members) == 1 && members[0].Name == "_key" {
		return members[0].Value
	}
	slices.SortFunc(members, func(a, b value.Member) int { return strings.Compare(a.Name, b.Name) })
	return value.Object(members...)
}
