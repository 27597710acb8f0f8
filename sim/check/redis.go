package check

import (
	"maps"
	"math"
	"math/big"
	"slices"

	"github.com/anishathalye/porcupine"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

// The specification of Redis keys, over what all commands meant. It knows nothing of documents, operations or folding.
//
//   - A value, an increment or an expiry counts unless a later act that replaces or removes it had seen it.
//   - The latest value that counts shows, with the increments added to it if it is a number. The longest expiry holds.
//   - The scores of ZADD GT and LT that count come after the other values, and each replaces only a worse one.
//   - Of several types, the first of string, hash, set, sorted set and list shows.

// KeyVerb is the kind of a KeyAct.
type KeyVerb int

// The verbs.
const (
	KeyPut       KeyVerb = iota // replaces the value and the increments of a member
	KeyIncrement                // adds Value to it
	KeyRemove                   // removes it
	KeyExpire                   // replaces the expiry; ExpiresMs 0 is for ever
	KeyDelete                   // removes all of the key
)

// KeyAct is one thing that a command means for a key.
type KeyAct struct {
	Verb      KeyVerb
	Key       string
	Type      rediskey.Type
	Member    string // of a list, the element, which must be unique
	Value     string
	Direction int // of a KeyPut: 1 for ZADD GT, -1 for LT, else 0
	ExpiresMs int64
}

// KeyBook has the acts of all transactions.
type KeyBook map[string][]keyEvent

type keyEvent struct {
	event
	KeyAct
}

// Record notes the acts of a transaction.
func (b KeyBook) Record(e *Entry, acts []KeyAct) {
	for i, act := range acts {
		b[act.Key] = append(b[act.Key], keyEvent{event{entry: e, index: i}, act})
	}
}

func (e *keyEvent) removes(f *keyEvent) bool {
	switch {
	case e.Verb == KeyDelete:
	case e.Verb == KeyExpire && f.Verb == KeyExpire:
	case (e.Verb == KeyPut || e.Verb == KeyRemove) && f.Verb != KeyExpire && e.Type == f.Type && e.Member == f.Member:
	default:
		return false
	}
	return e.saw(f.event)
}

// KeyState is what a key must show.
type KeyState struct {
	Type      rediskey.Type
	Members   map[string]string // a string has the member ""
	ExpiresMs int64
}

// State returns what a key must show to a reader that has seen v, before it expires.
func (b KeyBook) State(key string, v clock.Vector) KeyState {
	all := slices.DeleteFunc(slices.Clone(b[key]), func(e keyEvent) bool { return e.entry.lost || !v.Covers(e.entry.Stamp) })
	slices.SortFunc(all, func(e, f keyEvent) int {
		if e.before(f.event) {
			return -1
		}
		return 1
	})
	state, forever := KeyState{}, false
	values, sums := map[KeyAct]string{}, map[KeyAct]*big.Rat{} // by type and member
	var proposals []KeyAct
	for i := range all {
		e := &all[i]
		if e.Verb == KeyRemove || e.Verb == KeyDelete || slices.ContainsFunc(all[i+1:], func(later keyEvent) bool { return later.removes(e) }) {
			continue
		}
		switch member := (KeyAct{Type: e.Type, Member: e.Member}); e.Verb {
		case KeyExpire:
			state.ExpiresMs, forever = max(state.ExpiresMs, e.ExpiresMs), forever || e.ExpiresMs == 0
			continue
		case KeyPut:
			if e.Direction == 0 {
				values[member] = e.Value
			} else {
				proposals = append(proposals, e.KeyAct)
			}
		case KeyIncrement:
			if sums[member] == nil {
				sums[member] = new(big.Rat)
			}
			amount, _ := new(big.Rat).SetString(e.Value)
			sums[member].Add(sums[member], amount)
		}
		if state.Type == rediskey.None || e.Type < state.Type {
			state.Type = e.Type
		}
	}
	if forever {
		state.ExpiresMs = 0
	}
	keepBestScores(values, proposals)
	state.Members = shownMembers(state.Type, values, sums)
	return state
}

func keepBestScores(values map[KeyAct]string, proposals []KeyAct) {
	for _, p := range proposals {
		member := KeyAct{Type: p.Type, Member: p.Member}
		score, _ := new(big.Rat).SetString(p.Value)
		if old, found := new(big.Rat).SetString(values[member]); !found || score.Cmp(old) == p.Direction {
			values[member] = p.Value
		}
	}
}

func shownMembers(typ rediskey.Type, values map[KeyAct]string, sums map[KeyAct]*big.Rat) map[string]string {
	for member, sum := range sums {
		if text, isSet := values[member]; !isSet {
			values[member] = sum.RatString()
		} else if base, isNumber := new(big.Rat).SetString(text); isNumber {
			values[member] = base.Add(base, sum).RatString()
		}
	}
	shown := map[string]string{}
	for member, text := range values {
		if member.Type == typ {
			shown[member.Member] = ExactNumber(text)
		}
	}
	return shown
}

// ExactNumber gives equal numbers one form, and leaves other texts unchanged.
func ExactNumber(text string) string {
	if number, ok := new(big.Rat).SetString(text); ok {
		return number.RatString()
	}
	return text
}

// Exchanges records the writes of strong keys. Each finds one value and leaves another, or the same if it is refused.
type Exchanges struct {
	keys  map[string][]*Exchange
	clock int64
}

// Exchange is one such write.
type Exchange struct {
	Before, After string
	Happened      bool // it has been sequenced, or refused
	call, reply   int64
}

// Begin records a call.
func (x *Exchanges) Begin(key string) *Exchange {
	if x.keys == nil {
		x.keys = map[string][]*Exchange{}
	}
	x.clock++
	e := &Exchange{call: x.clock, reply: math.MaxInt64}
	x.keys[key] = append(x.keys[key], e)
	return e
}

// End records the reply.
func (x *Exchanges) End(e *Exchange) {
	x.clock++
	e.reply = x.clock
}

// Check reports each key whose history is not linearizable, and returns the number of writes checked.
func (x *Exchanges) Check(report *Report) (checked uint64) {
	model := porcupine.Model{
		Init: func() any { return "" },
		Step: func(state, input, _ any) (bool, any) {
			e := input.(*Exchange)
			if state == e.Before {
				return true, e.After
			}
			return e.reply == math.MaxInt64, state // a crash may have undone it
		},
	}
	for _, key := range slices.Sorted(maps.Keys(x.keys)) {
		var history []porcupine.Operation
		for _, e := range x.keys[key] {
			if e.Happened {
				history = append(history, porcupine.Operation{Input: e, Call: e.call, Return: e.reply})
			}
		}
		if checked += uint64(len(history)); !porcupine.CheckOperations(model, history) {
			report.Fail(Linearizability, "", "no order explains the %d writes of the strong key %s", len(history), key)
		}
	}
	return checked
}
