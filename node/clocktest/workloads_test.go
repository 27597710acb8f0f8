package clocktest

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/value"
)

// expiry writes documents under a ttl index and key-values. Those with a long lifetime must stay, and the others must go.
type expiry struct {
	*trial
	documents, pairs []string
}

func newExpiry(r *trial) workload {
	r.define("fra", `POST /collection {"name": "carts"}`, `POST /index?collection=carts {"type": "ttl", "fields": ["until"], "expireAfter": 0}`,
		"POST /kv/pairs?expiration=true")
	return &expiry{trial: r}
}

func (w *expiry) act() {
	for _, at := range w.machines {
		name, soon, late := w.name(at), time.Now().Add(short).Unix(), time.Now().Add(long).Unix()
		w.write(at, `POST /document/carts {"_key": "%s-short", "until": %d}`, name, soon)
		if w.write(at, `POST /document/carts {"_key": %q, "until": %d}`, name, late) {
			w.documents = append(w.documents, name)
		}
		if w.write(at, `PUT /kv/pairs/value [{"_key": %q, "value": 1, "expireAt": %d}, {"_key": "%[1]s-short", "value": 1, "expireAt": %[3]d}]`, name, late, soon) {
			w.pairs = append(w.pairs, name)
		}
	}
}

func (w *expiry) check(at string) error {
	return errors.Join(w.compare("ttl index", at, w.rows(at, "FOR d IN carts RETURN d._key"), w.documents),
		w.compare("key-values", at, w.rows(at, "FOR d IN pairs RETURN d._key"), w.pairs))
}

// retention publishes to a stream that must keep all messages.
type retention struct {
	*trial
	published []string
}

func newRetention(r *trial) workload {
	r.define("fra", "POST /streams/news?retention="+long.String())
	return &retention{trial: r}
}

func (w *retention) act() {
	for _, at := range w.machines {
		if w.write(at, `POST /streams/news/messages [{"value": %q}]`, w.name(at)) {
			w.published = append(w.published, w.name(at))
		}
	}
}

func (w *retention) check(at string) error {
	var found []value.Value
	for _, m := range member(w.Call(at, fabric, "GET /streams/news/messages?after=earliest&limit=100"), "result").Items() {
		found = append(found, member(m, "value"))
	}
	return w.compare("retention", at, found, w.published)
}

// sessions reads each write at the other locations, with its session token. They may time out while the write cannot arrive,
// but never miss it.
type sessions struct {
	*trial
	tokens map[string]string // by the key that was written
}

func newSessions(r *trial) workload {
	r.define("fra", `POST /collection {"name": "posts"}`)
	return &sessions{trial: r, tokens: map[string]string{}}
}

func (w *sessions) act() {
	defer w.Delay("syd", "fra", 20*time.Millisecond)() // so that a read can overtake the write
	for _, at := range w.machines {
		_, header, err := w.Exchange(at, fabric, fmt.Sprintf(`POST /document/posts {"_key": %q}`, w.name(at)))
		if !w.isAcknowledged(at, err) {
			continue
		}
		w.tokens[w.name(at)] = header.Get("Selvedge-Session")
		for _, other := range w.machines {
			if err := w.read(other, w.name(at)); !w.phase.cut && !(w.heldBack && at == w.wrong) || !hasStatus(err, http.StatusGatewayTimeout) {
				w.report(err)
			}
		}
	}
}

func (w *sessions) read(at, key string) error {
	_, err := w.Try(at, fabric, "GET /document/posts/"+key, "Selvedge-Session: "+w.tokens[key], brief)
	return err
}

func (w *sessions) check(at string) (err error) {
	for key := range w.tokens {
		if w.mustHaveArrived(key) {
			err = errors.Join(err, w.read(at, key))
		}
	}
	return err
}

// tickets issues tickets at each location, and shows them at each, also where the clock is wrong.
type tickets struct {
	*trial
	valid, expired map[string]string // by name
	warned         map[string]bool   // the tickets that came with a warning
}

func newTickets(r *trial) workload {
	r.define("fra", `POST /collection {"name": "menu"}`, `POST /document/menu {"_key": "soup"}`, `PUT /role/guest {"collections": {"menu": ["read"]}}`)
	return &tickets{trial: r, valid: map[string]string{}, expired: map[string]string{}, warned: map[string]bool{}}
}

func (w *tickets) act() {
	for _, at := range w.machines {
		w.issue(at, long, w.valid)
		w.issue(at, short, w.expired)
	}
}

func (w *tickets) issue(at string, lifetime time.Duration, into map[string]string) {
	reply, warned, err := w.request(at, fmt.Sprintf(`POST /ticket {"roles": ["guest"], "seconds": %.0f}`, lifetime.Seconds()))
	if w.isAcknowledged(at, err) {
		ticket := member(reply, "ticket").Str()
		into[w.name(at)], w.warned[ticket] = ticket, warned
	}
}

func (w *tickets) check(at string) error {
	if at == "fra" && !w.finished { // an expired ticket must not work at the wrong clock either
		return errors.Join(w.show(at), w.show(w.wrong))
	}
	return w.show(at)
}

// show accepts a wrong answer only if it has a warning, or the ticket had one, and only in the direction of the clock's error.
func (w *tickets) show(at string) (failures error) {
	try := func(ticket string) error {
		_, _, err := w.request(at, "GET /document/menu/soup", "Authorization: bearer "+ticket)
		return err
	}
	for name, ticket := range w.valid { // an hour exceeds the error that remains of a clock that is behind
		if err := try(ticket); err != nil && !(w.startedAlone(at) && w.phase.offset > long) {
			failures = errors.Join(failures, fmt.Errorf("tickets: %s is valid: %w", name, err))
		}
	}
	for name, ticket := range w.expired {
		excused := w.startedAlone(at) && w.phase.offset < 0 || w.warned[ticket] && w.heldBack
		if err := try(ticket); !hasStatus(err, http.StatusUnauthorized) && (err != nil || !excused) {
			failures = errors.Join(failures, fmt.Errorf("tickets: %s has expired, but %s answers %v", name, at, err))
		}
	}
	return failures
}

// seals holds an auction for each location, which seals it between two rounds of bids. The highest bid before the seal must win, unless
// a reply had a warning. In any case, each acknowledged bid above the result must have a conflict record.
type seals struct {
	*trial
	lots map[string]*auction // by key, once sealed
}

type auction struct {
	bids   []int64 // all that were acknowledged
	winner int64
	warned bool
}

// lastRound is the number of rounds under the longest fault.
const lastRound = 4

func newSeals(r *trial) workload {
	r.define("fra", `POST /collection {"name": "lots", "invariants": {"increasing": ["bid"]}}`,
		fmt.Sprintf(`POST /cursor {"query": "FOR at IN ['fra', 'syd', 'tok'] FOR n IN 1..%d INSERT {_key: CONCAT(at, '-', n), bid: 0} INTO lots"}`, lastRound))
	return &seals{trial: r, lots: map[string]*auction{}}
}

func (w *seals) act() {
	const gap = 20 * time.Millisecond // orders the bids and the seal in true time
	for _, sealer := range w.machines {
		lot, a := w.name(sealer), &auction{}
		for i, at := range w.machines {
			if w.bid(a, at, lot, int64(i+1), false) {
				a.winner = int64(i + 1)
			}
		}
		w.Pass(gap)
		_, warned, err := w.request(sealer, `PUT /document/lots/`+lot+`/seal {"field": "bid"}`)
		if !w.isAcknowledged(sealer, err) {
			continue
		}
		w.lots[lot], a.warned = a, a.warned || warned
		w.Pass(gap)
		for i, at := range w.machines { // a location that has not heard of the seal takes the bid, but it must not count
			w.bid(a, at, lot, int64(i+100), true)
		}
	}
}

func (w *seals) bid(a *auction, at, lot string, amount int64, sealed bool) (acknowledged bool) {
	_, warned, err := w.request(at, fmt.Sprintf(`PATCH /document/lots/%s {"bid": %d}`, lot, amount))
	if sealed && hasStatus(err, http.StatusConflict) || !w.isAcknowledged(at, err) {
		return false
	}
	a.bids, a.warned = append(a.bids, amount), a.warned || warned
	return true
}

func (w *seals) check(at string) (failures error) {
	excluded := map[string]int{}
	for _, c := range member(w.Call(at, fabric, "GET /conflicts?collection=lots&limit=1000"), "result").Items() {
		if member(c, "reason").Str() == "sealed" {
			excluded[member(c, "key").Str()+" "+member(member(c, "lost"), "value").String()]++
		}
	}
	for lot, a := range w.lots {
		result, err := w.Try(at, fabric, "GET /document/lots/"+lot+"/seal?field=bid")
		final := member(result, "final").String() == "true"
		got, _ := member(result, "value").Int64()
		if final && got != a.winner && !a.warned || !final && w.finished {
			failures = errors.Join(failures, fmt.Errorf("seals: %s has %s for %s, want the final bid %d (%v)", at, result, lot, a.winner, err))
		}
		for _, bid := range a.bids {
			if n := excluded[fmt.Sprint(lot, " ", bid)]; w.finished && (bid > got && n != 1 || bid == got && n != 0) {
				failures = errors.Join(failures, fmt.Errorf("seals: %s has the result %d for %s, and %d conflict records of the bid %d", at, got, lot, n, bid))
			}
		}
	}
	return failures
}

// queues has a device for each location. A device never gets a reply, so it sends all its entries to every location again and again.
type queues struct {
	*trial
	pins    map[string]string   // by machine
	entries map[string][]string // by machine
	names   []string
}

func newQueues(r *trial) workload {
	r.define("fra", `POST /collection {"name": "visits"}`)
	w := &queues{trial: r, pins: map[string]string{}, entries: map[string][]string{}}
	for _, at := range r.machines {
		w.pins[at] = member(r.Call(at, fabric, "POST /queue/device-of-"+at[:3]+" {}"), "pin").Str()
	}
	return w
}

func (w *queues) act() {
	for _, home := range w.machines {
		w.names = append(w.names, w.name(home))
		w.entries[home] = append(w.entries[home],
			fmt.Sprintf(`{"seq": %d, "writes": [{"op": "insert", "collection": "visits", "document": {"name": %q}}]}`, w.round, w.name(home)))
		for _, at := range w.machines {
			err := w.send(home, at)
			waits := hasStatus(err, http.StatusServiceUnavailable) || hasStatus(err, http.StatusGatewayTimeout)
			if !waits || w.phase.offset == 0 && !w.heldBack || home != w.wrong && at != w.wrong {
				w.report(err)
			}
		}
	}
}

// send sends the queue of the device that is pinned to home, until it has all outcomes.
func (w *queues) send(home, at string) error {
	for entries := w.entries[home]; len(entries) > 0; {
		reply, err := w.Try(at, fabric, fmt.Sprintf(`POST /queue/device-of-%s {"pin": %q, "acknowledged": 0, "entries": [%s]}`,
			home[:3], w.pins[home], strings.Join(entries, ",")), brief)
		if err != nil {
			return err
		}
		results := member(reply, "results").Items()
		if len(results) == 0 || strings.Contains(member(reply, "results").String(), `"error"`) {
			return fmt.Errorf("queues: %s refuses an entry: %s", at, reply)
		}
		entries = entries[len(results):]
	}
	return nil
}

func (w *queues) check(at string) error {
	if w.finished {
		if err := w.send(at, at); err != nil {
			return err
		}
	}
	return w.compare("queues", at, w.rows(at, "FOR v IN visits RETURN v.name"), w.names)
}
