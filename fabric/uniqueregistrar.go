package fabric

import (
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/value"
)

// registrar answers the requests about the reservations that this scope stores. One location writes them: the one that was the
// anchor when the term began. A term ends when that location's log has ended.
type registrar struct {
	uniqueStage
	term   spanning.Term
	scopes []string // those that can have rows
}

// currentTerm returns a key's term and its registrar. If none is running, the registrar is the anchor, which has to begin one.
func (r reservationRecords) currentTerm(id string) (t spanning.Term, at clock.Origin, running bool, err error) {
	text, err := r.text(termKey(id))
	members := r.p.seen.members
	if text == nil {
		return t, members.Anchor(), false, err
	}
	stored, _ := value.Lazy(text).Get("term")
	parts := stored.Items()
	if len(parts) < 5 {
		return t, 0, false, failure(Failed, "the term of a unique key cannot be read")
	}
	number := func(i int) int64 {
		n, _ := parts[i].Int64()
		return n
	}
	t.Number, at = number(0), clock.Origin(number(1))
	if m, known := members.ByOrigin(at); !known || m.State == member.Closed {
		return t, members.Anchor(), false, nil
	}
	t.Progress = spanning.Progress{Phase: spanning.Phase(number(2)), Duplicates: number(3), Tokens: textsIn(parts[4])}
	return t, at, true, nil
}

func textsIn(list value.Value) (texts []string) {
	for _, item := range list.Items() {
		texts = append(texts, item.Str())
	}
	return texts
}

func textList(texts []string) value.Value {
	items := make([]value.Value, len(texts))
	for i, text := range texts {
		items[i] = value.String(text)
	}
	return value.Array(items...)
}

func (r *registrar) storeTerm() error {
	t := &r.term
	return r.update(termKey(r.key.ID), func(*writing) value.Value {
		return value.Object().With("term", value.Array(value.Int(t.Number), value.Int(int64(r.p.seen.self)), value.Int(int64(t.Phase)), value.Int(t.Duplicates), textList(t.Tokens)))
	})
}

func (r *registrar) answer() error {
	term, at, running, err := r.currentTerm(r.key.ID)
	if r.term, r.scopes = term, r.key.Shards; err == nil && r.scopes == nil {
		r.scopes, err = r.Regions()
		r.scopes = slices.DeleteFunc(r.scopes, func(name string) bool { return !r.rows.Placement.Includes(name) })
	}
	switch {
	case err != nil:
		return err
	case r.Request.Op == spanning.Status:
		r.Reply.Term, r.Reply.Scopes = term, r.scopes
		return nil
	case at != r.p.seen.self:
		r.Reply.Redirect = nameOf(r.p.seen.members, at)
		return nil
	case !running || r.Request.Term > term.Number:
		// The time keeps the number apart from that of a term which was lost before any scope adopted it.
		earlier := max(term.Number, r.Request.Term)
		if r.term = (spanning.Term{Number: max(earlier+1, r.p.judgedMs)}); earlier == 0 {
			r.term.Phase = spanning.Filling
		}
		if err := r.storeTerm(); err != nil {
			return err
		}
	}
	r.Reply.Term.Number, r.Reply.Term.Phase = r.term.Number, r.term.Phase
	if r.term.Phase < spanning.Checking || r.Request.Op == spanning.Begin {
		r.Reply.Scopes = r.scopes
	}
	return r.answerInTerm()
}

func (r *registrar) answerInTerm() error {
	q := r.Request
	switch fromWriter := q.Op == spanning.Reserve || q.Op == spanning.Read; {
	case q.Op == spanning.Begin: // the second stage shows whether a concurrent term has won
		r.settles = r.stage == 0 || !r.p.Empty()
		r.again = r.settles
	case q.Op == spanning.Reserve && r.term.Phase == spanning.Fencing, !fromWriter && q.Term != r.term.Number:
		r.Reply.Busy = "a location is taking over the reservations, and needs all members of the shards or regions"
	case fromWriter && !slices.Contains(r.scopes, q.Scope):
		r.Reply.Busy = "the region is not known at all locations yet"
	case q.Op == spanning.Advance && q.Progress != nil:
		r.term.Progress = *q.Progress
		return r.storeTerm()
	case q.Op == spanning.Page:
		return r.page()
	case fromWriter, q.Op == spanning.Fill, q.Op == spanning.Drop:
		r.Reply.Items = make([]spanning.Item, len(q.Items))
		for i := range q.Items {
			change := func(d *writing) value.Value { return r.decide(d, &q.Items[i], &r.Reply.Items[i]) }
			if err := r.update(reservationKey(r.key.ID, q.Items[i].Token), change); err != nil {
				return err
			}
		}
	default:
		return failure(BadArgument, "unknown request %d about a unique key", q.Op)
	}
	return nil
}

// reservationIn reads a reservation, without the regions that have been dropped. Its version includes the term, because an eviction can
// undo a renewal.
func (r *registrar) reservationIn(d *writing) (item spanning.Item) {
	if d.existed {
		listed, _ := d.oldValue.Get("in")
		item.Scopes = slices.DeleteFunc(textsIn(listed), func(scope string) bool { return !slices.Contains(r.scopes, scope) })
		item.Version = strconv.FormatInt(r.term.Number, 36) + " " + d.oldRev()
	}
	return item
}

// decide answers one item, and returns the reservation's next content.
func (r *registrar) decide(d *writing, asked, answer *spanning.Item) value.Value {
	op, scope, stored := r.Request.Op, r.Request.Scope, r.reservationIn(d)
	unchanged := asked.Version == stored.Version
	if op == spanning.Read || op == spanning.Fill && slices.Contains(stored.Scopes, scope) {
		answer.Scopes = stored.Scopes
		return d.value
	}
	listed := slices.DeleteFunc(stored.Scopes, func(other string) bool { return other == scope || unchanged && slices.Contains(asked.Scopes, other) })
	switch {
	case op == spanning.Drop:
		if answer.Scopes = listed; unchanged {
			answer.Version = stored.Version
		}
		if len(listed) == 0 {
			return value.Null()
		}
		return d.value.With("in", textList(listed))
	case op == spanning.Reserve && len(listed) > 0 && !asked.Shared:
		answer.Scopes, answer.Version = listed, stored.Version
		return d.value
	}
	count, _ := d.value.Get("n")
	renewals, _ := count.Int64()
	return value.Object(value.Member{Name: "in", Value: textList(append(listed, scope))}, value.Member{Name: "n", Value: value.Int(renewals + 1)})
}

func (r *registrar) page() error {
	space := slices.Clip(r.core.keys.Document(nil, r.coll.Number, reservationKey(r.key.ID, "")))
	it, err := r.core.db.Scan(append(space, r.Request.From...), layout.End(space))
	if err != nil {
		return err
	}
	defer func() { _ = it.Close() }()
	for it.Next() {
		token, d := string(it.Key()[len(space):]), writing{collection: r.coll}
		if len(r.Reply.Items) == spanning.PageSize {
			r.Reply.Next = token
			break
		}
		if err := r.core.present(r.p, &d, slices.Clone(it.Value())); err != nil {
			return err
		}
		if item := r.reservationIn(&d); d.existed {
			item.Token = token
			r.Reply.Items = append(r.Reply.Items, item)
		}
	}
	return it.Err()
}

// Audits returns an audit for each key of which this location is a registrar. Without sweep, it leaves out the active ones.
func (ps *Promises) Audits(sweep bool) (audits []*spanning.Audit, err error) {
	c := ps.core
	p := c.begin(0, false)
	for _, coll := range p.schema.WithUpkeep() {
		for _, k := range coll.Spanning {
			if !slices.Contains(k.Registrars(), c.region) {
				continue
			}
			records, err := openReservations(c, p)
			if err != nil {
				return nil, err
			}
			term, at, _, err := records.currentTerm(k.ID)
			if err != nil {
				return nil, err
			}
			if at == p.seen.self && (sweep || term.Phase != spanning.Active) {
				audits = append(audits, &spanning.Audit{Key: k, Registrar: c.region, Sweep: sweep, Recount: term.Phase >= spanning.Checking})
			}
		}
	}
	return audits, nil
}
