package apptest

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

const (
	fare = 10
	// Neither write is safe to repeat without an idempotency key.
	paymentQuery = `FOR a IN accounts FILTER a._key == @account UPDATE a WITH {balance: a.balance - @amount} IN accounts INSERT {amount: @amount} INTO payments`
)

// upgradingShop is a ticket shop that also charges the fares.
type upgradingShop struct {
	*ticketShop
	upgraded [3]atomic.Bool
	timeouts [3]atomic.Int64 // by location, the writes that were repeated after a 504
}

// TestTicketShopThroughAnUpgrade upgrades each location of a shop while it sells, with network partitions and kills in between. The
// client never looks whether a write has happened: it repeats it as the error advises.
func TestTicketShopThroughAnUpgrade(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	const fra, syd, tok = 0, 1, 2
	s := &upgradingShop{ticketShop: openTicketShop(t, releaseBinary(t, previousRelease))}
	s.openAccounts()
	s.sellWhile("tok was upgraded", func() { s.upgrade(tok) })
	s.wan.setCut(true)
	s.sellWhile("two versions were cut apart", func() {
		s.awaitTimeouts()
		s.wan.setCut(false)
	})
	s.sellWhile("syd was upgraded and tok killed", func() {
		s.crash(tok)
		s.upgrade(syd)
	})
	s.sellWhile("fra was upgraded", func() { s.upgrade(fra) })
	s.wan.setCut(true)
	s.sellWhile("syd was killed with payments in doubt", func() {
		s.awaitTimeouts()
		s.crash(syd)
		s.wan.setCut(false)
	})
	s.repeatForAll(15, s.buy)
	s.checkAccounts("at the end")
	if len(s.bookings) != flightsOnSale*seatsPerFlight || s.soldOut == 0 {
		t.Errorf("%d bookings and %d refusals, want all seats sold and some refusals", len(s.bookings), s.soldOut)
	}
	t.Logf("repeats after a 504: %d, %d and %d", s.timeouts[fra].Load(), s.timeouts[syd].Load(), s.timeouts[tok].Load())
}

func (s *upgradingShop) openAccounts() {
	_, unguarded, _ := strings.Cut(bookingFunction, "return { booked: true }")
	s.mustSendAsRoot(0, "PUT", "/functions/book", object{"code": "export default function (event, db, { caller }) {" + unguarded})
	s.mustSendAsRoot(0, "POST", "/collection", object{"name": "accounts"})
	s.mustSendAsRoot(0, "POST", "/collection", object{"name": "payments"})
	s.mustSendAsRoot(0, "PUT", "/functions/pay", object{"code": fmt.Sprintf("export default (event, db) => { db.query(%q, event); return {} }", paymentQuery)})
	for _, p := range s.passengers {
		s.mustSendAsRoot(0, "POST", "/document/accounts", object{"_key": p.name, "balance": 0})
	}
	s.checkAccounts("with empty accounts")
}

// sellWhile lets each passenger buy three tickets while disturb runs, and checks all counts.
func (s *upgradingShop) sellWhile(what string, disturb func()) {
	var sale sync.WaitGroup
	defer sale.Wait()
	sale.Go(func() { s.repeatForAll(3, s.buy) })
	disturb()
	sale.Wait()
	s.checkAccounts("after " + what)
}

func (s *upgradingShop) upgrade(location int) {
	s.processes[location].stop()
	s.upgraded[location].Store(true)
	s.launch(location)
	s.processes[location].waitReady()
}

func (s *upgradingShop) crash(location int) {
	s.processes[location].kill()
	s.launch(location)
}

// awaitTimeouts waits until each location has left several further writes in doubt.
func (s *upgradingShop) awaitTimeouts() {
	for i, name := range s.names {
		if before := s.timeouts[i].Load(); !eventually(func() bool { return s.timeouts[i].Load() > before+1 }) {
			s.t.Errorf("no write is in doubt at %s", name)
		}
	}
}

// buy charges the fare and books a seat. It refunds the fare if the flight is sold out.
func (s *upgradingShop) buy(p *passenger) {
	p.requests++
	id, flight := fmt.Sprint(p.name, "-", p.requests), s.flights[p.requests%len(s.flights)]
	s.pay(p, "fare-"+id, fare)
	if !s.record(p, id, flight, s.write(p.browser, id, "/functions/book/call", object{"id": id, "flight": flight})) {
		s.pay(p, "refund-"+id, -fare)
	}
}

// pay waits for a second location. It runs the query in a function until its location is upgraded, so that both kinds of write are repeated.
func (s *upgradingShop) pay(p *passenger, key string, amount int) {
	path, body := "/functions/pay/call", object{"account": p.name, "amount": amount}
	if s.upgraded[p.location].Load() {
		path, body = "/cursor", object{"query": paymentQuery, "bindVars": body}
	}
	s.write(p.browser.withoutHeaders().with("Selvedge-Durability", "2", "Selvedge-Deadline", "1s"), key, path, body)
}

// write repeats a request with the same key while it gets no answer, or an error that advises a repeat.
func (s *upgradingShop) write(c restClient, key, path string, body object) (r restReply) {
	eventually(func() bool {
		r = c.with("Idempotency-Key", key).send("POST", path, body)
		if r.status == 504 {
			s.timeouts[c.port-s.port].Add(1)
		}
		advised := strings.Contains(r.body, `"repeatable":true`) || strings.Contains(r.body, "same Idempotency-Key") ||
			r.header.Get("Retry-After") != "" || strings.Contains(r.body, `"write-conflict"`)
		return r.status != 0 && !advised
	})
	if !r.ok() {
		s.t.Errorf("%s: %s", key, r)
	}
	return r
}

// checkAccounts is checkCounts with the balances and the number of payments.
func (s *upgradingShop) checkAccounts(when string) {
	s.t.Helper()
	s.checkCounts(when)
	balances := map[string]int{}
	for _, p := range s.passengers {
		balances[p.name] = 0
	}
	for _, b := range s.bookings {
		balances[b.Passenger] -= fare
	}
	want := jsonText([]any{balances, len(s.bookings) + 2*s.soldOut})
	for i, name := range s.names {
		until(s.t, "the accounts at "+name+" "+when, func() string {
			r := restClient{port: s.port + i}.send("POST", "/cursor", object{"query": "RETURN [ZIP(accounts[*]._key, accounts[*].balance), LENGTH(payments)]"})
			if !strings.Contains(r.body, want) {
				return fmt.Sprintf("%s, want %s", r, want)
			}
			return ""
		})
	}
}
