package spanning

import (
	"slices"

	"github.com/selvedge-db/selvedge/fabric/schema"
)

// maxReported bounds the duplicates that are named.
const maxReported = 20

// Audit compares the reservations of one registrar with the rows of all scopes, and advances its term. It can be repeated after a failure.
type Audit struct {
	Key       *schema.SpanningKey
	Registrar string // its scope
	Recount   bool   // for the caller: writers do not wait for this audit
	Sweep     bool   // also compare what needs no check, and remove the reservations without a row

	term      Term
	scopes    []string
	found     Progress
	undecided bool // a duplicate cannot be ruled out yet
}

// Start returns the first step.
func (a *Audit) Start() Step {
	return a.askRegistrar(Request{Op: Begin}, func(r *Reply) Step {
		if a.term, a.scopes = r.Term, r.Scopes; a.term.Phase >= Checking && !a.Sweep {
			return a.beginCheck()
		}
		return a.adopt(r.Scopes)
	})
}

func (a *Audit) askRegistrar(r Request, then func(*Reply) Step) Step {
	r.Term = a.term.Number
	return ask([]Call{newCall(a.Key, a.Registrar, r)}, func(replies []Reply) Step { return then(&replies[0]) })
}

func (a *Audit) advance(to Phase, then func() Step) Step {
	if a.term.Phase >= to {
		return then()
	}
	return a.askRegistrar(Request{Op: Advance, Progress: &Progress{Phase: to}}, func(*Reply) Step { return then() })
}

func (a *Audit) adopt(scopes []string) Step {
	return ask(callEach(a.Key, scopes, Request{Op: Adopt, Scope: a.Registrar, Term: a.term.Number}), func(replies []Reply) Step {
		for i := range replies {
			if known := replies[i].Term.Number; known > a.term.Number { // the registrar's scope was restored from a backup
				a.term.Number = known
				return a.Start()
			}
		}
		from, to := a.Key.Range(a.Registrar)
		return a.advance(Refilling, func() Step { return a.fill(callEach(a.Key, scopes, Request{Op: List, From: from, To: to})) })
	})
}

// fill reserves the tokens of stored rows, one page of each scope at a time.
func (a *Audit) fill(lists []Call) Step {
	if len(lists) == 0 {
		return a.advance(Checking, a.beginCheck)
	}
	return ask(lists, func(pages []Reply) Step {
		var fills, rest []Call
		for i, list := range lists {
			if len(pages[i].Items) > 0 {
				fills = append(fills, newCall(a.Key, a.Registrar, Request{Op: Fill, Scope: list.Target, Term: a.term.Number, Items: pages[i].Items}))
			}
			if list.From = pages[i].Next; list.From != "" {
				rest = append(rest, list)
			}
		}
		return ask(fills, func([]Reply) Step { return a.fill(rest) })
	})
}

// beginCheck first asks whether the key holds within each region, because a move can turn a duplicate there into one across regions.
func (a *Audit) beginCheck() Step {
	if a.Key.Shards != nil { // their rows do not move
		return a.check("")
	}
	return ask(callEach(a.Key, a.scopes, Request{Op: Look}), func(replies []Reply) Step {
		a.undecided = slices.ContainsFunc(replies, func(r Reply) bool { return r.Pending })
		return a.check("")
	})
}

// finding is what the scopes of one reservation have answered.
type finding struct {
	unused        Item // the scopes without a row
	listed, stays int
}

// check asks the scopes of one page of reservations for their rows.
func (a *Audit) check(from string) Step {
	return a.askRegistrar(Request{Op: Page, From: from}, func(page *Reply) Step {
		var findings []*finding
		releases := batch[*finding]{request: Request{Op: Release}}
		for _, item := range page.Items {
			if len(item.Scopes) < 2 && !a.Sweep {
				continue
			}
			f := &finding{unused: Item{Token: item.Token, Version: item.Version}, listed: len(item.Scopes)}
			findings = append(findings, f)
			for _, scope := range item.Scopes {
				releases.add(a.Key, scope, Item{Token: item.Token}, f)
			}
		}
		return releases.send(func(f *finding, scope string, _ *Reply, answer *Item) {
			if !answer.Held {
				f.unused.Scopes = append(f.unused.Scopes, scope)
			} else if !answer.Leaving {
				f.stays++
			}
		}, func() Step { return a.record(findings, page.Next) })
	})
}

// record removes the scopes without a row, and counts the duplicates.
func (a *Audit) record(findings []*finding, next string) Step {
	drops := batch[*finding]{request: Request{Op: Drop, Term: a.term.Number}}
	for _, f := range findings {
		if f.listed != 1 || len(f.unused.Scopes) > 0 {
			drops.add(a.Key, a.Registrar, f.unused, f)
		}
	}
	return drops.send(func(f *finding, _ string, _ *Reply, answer *Item) {
		a.undecided = a.undecided || len(answer.Scopes) > 1
		if unchanged := answer.Version != ""; unchanged && f.stays > 1 {
			if a.found.Duplicates += int64(f.stays - 1); len(a.found.Tokens) < maxReported {
				a.found.Tokens = append(a.found.Tokens, f.unused.Token)
			}
		}
	}, func() Step {
		if next != "" {
			return a.check(next)
		}
		if a.found.Phase = Active; a.found.Duplicates > 0 || a.undecided && a.term.Phase != Active {
			a.found.Phase = Checking
		}
		return a.askRegistrar(Request{Op: Advance, Progress: &a.found}, func(*Reply) Step { return Step{} })
	})
}

// Report says whether a key holds across scopes.
type Report struct {
	Active     bool
	Duplicates int64
	Keys       []string // of the first duplicates; only shards tell them
	BrokenIn   []string // the scopes that have those
}

// Collect returns the first step of filling in the report.
func (r *Report) Collect(k *schema.SpanningKey) Step {
	return ask(callEach(k, k.Registrars(), Request{Op: Status}), func(replies []Reply) Step {
		r.Active = true
		looks, named := batch[*bool]{request: Request{Op: Look}}, 0
		for i := range replies {
			term := &replies[i].Term
			r.Active, r.Duplicates = r.Active && term.Phase == Active, r.Duplicates+term.Duplicates
			for _, token := range term.Tokens[:min(len(term.Tokens), maxReported-named)] {
				named++
				seen := new(bool)
				for _, scope := range replies[i].Scopes {
					looks.add(k, scope, Item{Token: token}, seen)
				}
			}
		}
		return looks.send(func(seen *bool, scope string, _ *Reply, answer *Item) {
			if *seen && answer.Key != "" && len(r.Keys) < maxReported {
				r.Keys = append(r.Keys, answer.Key)
			}
			if *seen = *seen || answer.Held; answer.Held && !slices.Contains(r.BrokenIn, scope) {
				r.BrokenIn = append(r.BrokenIn, scope)
			}
		}, func() Step { return Step{} })
	})
}
