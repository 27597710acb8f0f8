package spanning

import (
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// Need is a value that a transaction writes. The transaction must conflict with any change of its Fence or Adopted.
type Need struct {
	Key     *schema.SpanningKey
	Token   string
	Fence   string // the content of the token's fence
	Adopted int64  // the term that the scope has adopted from the token's registrar
	// Shared is set if the row has the value already, here or in the region from which it moves. Other scopes then stay listed.
	Shared bool
}

// Writer reserves the values of one transaction, through all its attempts. The zero value is ready for use.
type Writer struct {
	outcomes map[string]*outcome // by token
	rounds   int
}

// outcome is what one round has learned about a need.
type outcome struct {
	Need
	term      int64    // of the grant; 0 for none
	rivals    Item     // the reservation that lists other scopes
	unchecked []string // the scopes to look into before the grant counts
	taken     bool
	holder    string
}

// Covers reports whether the transaction may commit a value.
func (w *Writer) Covers(n *Need) bool {
	o := w.outcomes[n.Token]
	return o != nil && !o.taken && o.term != 0 && o.term >= n.Adopted && o.Fence == n.Fence && (n.Shared || !o.Shared)
}

// Taken reports whether a row of another scope has the value. Its key is empty unless that scope is a shard.
func (w *Writer) Taken(n *Need) (key string, taken bool) {
	if o := w.outcomes[n.Token]; o != nil && !n.Shared {
		return o.holder, o.taken
	}
	return "", false
}

// Reserve begins a round for the needs that are not covered. One that is neither covered nor taken afterwards has lost a race: the
// caller prepares the transaction again, and begins another round.
func (w *Writer) Reserve(scope string, needs []Need) Step {
	r := w.newRound(scope, needs)
	step := r.askRegistrars(Reserve, func() Step {
		return r.askRivals(Release, func() Step { return r.askRegistrars(Reserve, r.verify) })
	})
	step.Pause = backoff(w.rounds)
	w.rounds++
	return step
}

// Probe finds out which values are taken, and reserves nothing.
func (w *Writer) Probe(scope string, needs []Need) Step {
	r := w.newRound(scope, needs)
	return r.askRegistrars(Read, func() Step { return r.askRivals(Look, r.verify) })
}

type round struct {
	writer *Writer
	scope  string
	open   []outcome
	check  Op // how to ask the unchecked scopes
}

func (w *Writer) newRound(scope string, needs []Need) *round {
	r := &round{w, scope, make([]outcome, 0, len(needs)), Look}
	for i := range needs {
		if !w.Covers(&needs[i]) {
			r.open = append(r.open, outcome{Need: needs[i]})
		}
	}
	return r
}

func (r *round) askRegistrars(op Op, then func() Step) Step {
	b := batch[*outcome]{request: Request{Op: op, Scope: r.scope}}
	for i := range r.open {
		if o := &r.open[i]; o.term == 0 && !o.taken {
			call := b.add(o.Key, o.Key.Registrar(o.Token), Item{Token: o.Token, Shared: o.Shared, Scopes: o.rivals.Scopes, Version: o.rivals.Version}, o)
			call.Term = max(call.Term, o.Adopted)
		}
	}
	return b.send(func(o *outcome, _ string, reply *Reply, answer *Item) {
		if o.rivals = *answer; op == Reserve && len(answer.Scopes) == 0 {
			o.term = reply.Term.Number
		}
		if reply.Term.Phase < Checking && !o.Shared {
			o.unchecked = reply.Scopes
		}
		if reply.Term.Phase == Refilling && op == Reserve {
			r.check = Release
		}
	}, then)
}

func (r *round) askRivals(op Op, then func() Step) Step {
	return r.askScopes(op, func(o *outcome) []string { return o.rivals.Scopes }, then)
}

// verify looks for rows that have no reservation yet. The outcomes count only after that.
func (r *round) verify() Step {
	return r.askScopes(r.check, func(o *outcome) []string { return o.unchecked }, func() Step {
		if r.writer.outcomes == nil {
			r.writer.outcomes = make(map[string]*outcome, len(r.open))
		}
		for i := range r.open {
			r.writer.outcomes[r.open[i].Token] = &r.open[i]
		}
		return Step{}
	})
}

func (r *round) askScopes(op Op, scopes func(*outcome) []string, then func() Step) Step {
	b := batch[*outcome]{request: Request{Op: op}}
	for i := range r.open {
		o := &r.open[i]
		for _, scope := range scopes(o) {
			if scope != r.scope && !o.taken {
				b.add(o.Key, scope, Item{Token: o.Token}, o)
			}
		}
	}
	return b.send(func(o *outcome, _ string, _ *Reply, answer *Item) {
		if answer.Held {
			o.taken, o.holder = true, answer.Key
		}
	}, then)
}
