package apptest

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

const (
	flightsOnSale   = 6
	seatsPerFlight  = 25
	passengersEach  = 2 // at each location
	bookingFunction = `export default function (event, db, { caller }) {
  if (db.get('bookings', event.id)) return { booked: true }
  const flight = db.get('flights', event.flight)
  try {
    db.update('flights', flight._key, { seats: flight.seats - 1 })
  } catch (e) {
    if (e.code === 'out-of-bounds') return { soldOut: true }
    throw e
  }
  db.insert('bookings', { _key: event.id, flight: flight._key, passenger: caller.attributes.passenger })
  return { booked: true }
}`
	// The totals are state of the pipeline, so they are exact only if that state survives.
	totalsPipeline = `@App:placement('one')
CREATE SOURCE bookings WITH (type = 'database') (_key STRING, flight STRING);
CREATE TABLE totals (_key STRING, booked LONG);
INSERT INTO totals SELECT flight AS _key, count() AS booked FROM bookings GROUP BY flight;`
)

// TestTicketShop sells the seats of flights from Frankfurt at three distant processes. Browsers book through a function, and a
// pipeline totals the bookings. Every count must be exact after a network partition, a kill, and a restore of the whole cluster
// from one backup.
func TestTicketShop(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	s := openTicketShop(t, built)
	s.sell(5, false)
	s.checkCounts("with all locations up")

	s.wan.setCut(true)
	before := len(s.bookings)
	s.sell(3, true)
	if len(s.bookings) == before {
		t.Error("no location sold a seat during the cut")
	}
	s.wan.setCut(false)
	s.checkCounts("after the cut")

	// The passengers of the killed location repeat their requests until it is back.
	var sale sync.WaitGroup
	answered := s.nextBookingAt(1)
	sale.Go(func() { s.sell(6, false) })
	<-answered
	s.processes[1].kill()
	s.launch(1)
	sale.Wait()
	s.processes[1].waitReady()
	s.checkCounts("after the kill")

	s.restoreFromBackup()
	s.checkCounts("after the restore")
	s.sell(flightsOnSale*seatsPerFlight/len(s.passengers), false)
	s.checkCounts("at the end")
	if len(s.bookings) != flightsOnSale*seatsPerFlight || s.soldOut == 0 {
		t.Errorf("%d bookings and %d refusals, want all %d seats sold and some refusals", len(s.bookings), s.soldOut, flightsOnSale*seatsPerFlight)
	}
}

type ticketShop struct {
	*planetOfProcesses
	wan        *wan
	world      *world // the imported airports and routes
	flights    []string
	passengers []*passenger

	mu       sync.Mutex
	bookings map[string]booking // acknowledged bookings, by id
	soldOut  int
	signals  map[int]chan struct{} // by location, closed at its next booking
}

type passenger struct {
	name     string
	location int
	browser  restClient
	requests int
}

type booking struct{ Flight, Passenger string }

func openTicketShop(t *testing.T, binary string) *ticketShop {
	s := &ticketShop{bookings: map[string]booking{}, signals: map[int]chan struct{}{}}
	s.planetOfProcesses, s.wan = newDistantMesh(t, []string{"SELVEDGE_TEST_DISK=strict"})
	s.launchBinary(binary)
	s.world = importFlights(t, s.folder, s.port, ",FRA,")
	s.mustSendAsRoot(0, "POST", "/collection", object{"name": "flights", "crdt": object{"seats": object{"type": "counter", "min": 0}}})
	s.mustSendAsRoot(0, "POST", "/collection", object{"name": "bookings", "events": true, "invariants": object{"reference": object{"flight": "flights"}}})
	s.mustSendAsRoot(0, "PUT", "/pipelines/totals", object{"text": totalsPipeline})
	s.mustSendAsRoot(0, "PUT", "/functions/book", object{"code": bookingFunction})
	s.mustSendAsRoot(0, "PUT", "/role/passenger", object{"workers": object{"book": []string{"run"}}, "collections": object{"bookings": []string{"read"}},
		"rows": object{"bookings": "d.passenger == @passenger"}})
	var cursor struct{ Result []string }
	s.mustSendAsRoot(0, "POST", "/cursor", object{"bindVars": object{"flights": flightsOnSale, "seats": seatsPerFlight}, "query": `
		FOR a IN airports FILTER a.iata == 'FRA'
		FOR b IN OUTBOUND a routes COLLECT code = b.iata WITH COUNT INTO airlines
		SORT airlines DESC, code LIMIT @flights
		INSERT {_key: CONCAT('FRA-', code), seats: @seats} INTO flights RETURN NEW._key`}).decode(&cursor)
	if s.flights = cursor.Result; len(s.flights) != flightsOnSale {
		t.Fatalf("flights on sale: %v", s.flights)
	}
	for i := range len(s.names) * passengersEach {
		p := &passenger{name: fmt.Sprint("passenger", i), location: i % len(s.names)}
		var ticket struct{ Ticket string }
		s.mustSendAsRoot(0, "POST", "/ticket", object{"roles": []string{"passenger"}, "attributes": object{"passenger": p.name}}).decode(&ticket)
		p.browser = restClient{port: s.port + p.location}.with("Authorization", "bearer "+ticket.Ticket)
		s.passengers = append(s.passengers, p)
	}
	s.checkCounts("before the sale")
	return s
}

func (s *ticketShop) mustSendAsRoot(location int, method, path string, body any) restReply {
	s.t.Helper()
	r := restClient{port: s.port + location}.with("Selvedge-Deadline", "1m").send(method, path, body)
	if !r.ok() {
		s.t.Fatalf("%s %s: %s", method, path, r)
	}
	return r
}

// sell makes every passenger send the given number of booking requests, rotating through the flights.
func (s *ticketShop) sell(requests int, duringCut bool) {
	s.repeatForAll(requests, func(p *passenger) { s.book(p, duringCut) })
}

func (s *ticketShop) repeatForAll(requests int, request func(*passenger)) {
	var all sync.WaitGroup
	for _, p := range s.passengers {
		all.Go(func() {
			for range requests {
				request(p)
			}
		})
	}
	all.Wait()
}

// book retries one request until it has a final answer. During a network partition, a refusal because the remaining seats are
// held in escrow by an unreachable location is also final.
func (s *ticketShop) book(p *passenger, duringCut bool) {
	p.requests++
	id, flight := fmt.Sprint(p.name, "-", p.requests), s.flights[p.requests%len(s.flights)]
	var r restReply
	if !eventually(func() bool {
		// The body names another passenger, which the function must not believe.
		r = p.browser.send("POST", "/functions/book/call", object{"id": id, "flight": flight, "caller": object{"attributes": object{"passenger": "nobody"}}})
		repeat := r.status == 0 || r.status >= 500 || strings.Contains(r.body, `"write-conflict"`)
		return !repeat || duringCut && outcomeOf(r) == unreachable
	}) {
		s.t.Errorf("booking %s has no answer: %s", id, r)
	}
	s.record(p, id, flight, r)
}

// record counts the answer to a booking, and reports whether the passenger got the seat.
func (s *ticketShop) record(p *passenger, id, flight string, r restReply) bool {
	var result struct{ Booked, SoldOut bool }
	r.decode(&result)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case result.Booked:
		s.bookings[id] = booking{flight, p.name}
	case result.SoldOut:
		s.soldOut++
	case outcomeOf(r) != unreachable:
		s.t.Errorf("booking %s: %s", id, r)
	}
	if signal := s.signals[p.location]; signal != nil {
		close(signal)
		delete(s.signals, p.location)
	}
	return result.Booked
}

// nextBookingAt returns a channel that is closed when a location has answered its next booking.
func (s *ticketShop) nextBookingAt(location int) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.signals[location] = make(chan struct{})
	return s.signals[location]
}

// restoreFromBackup deletes the data of all three locations, and restores the cluster from a backup of fra.
func (m *planetOfProcesses) restoreFromBackup() {
	run := func(args ...string) {
		if code, out := command(m.t, m.folder, []string{"SELVEDGE_URL=" + url(m.port), "SELVEDGE_API_KEY=" + apiKey}, args...); code != 0 {
			m.t.Fatalf("%v ended with %d: %s", args, code, out)
		}
	}
	backup := filepath.Join(m.folder, "backup")
	run("backup", backup)
	for i, name := range m.names {
		m.processes[i].kill()
		must(m.t, os.RemoveAll(filepath.Join(m.folder, name)))
	}
	run("restore", backup, "--data", "fra", "--alone")
	m.launchBinary(built)
}

// shopCounts is what a location says about the shop.
type shopCounts struct {
	Airports, Routes int
	Bookings         map[string]booking
	Seats, Totals    map[string]int
}

// checkCounts waits until every location shows exactly the imported data and the acknowledged bookings.
func (s *ticketShop) checkCounts(when string) {
	s.t.Helper()
	want := shopCounts{len(s.world.airports), s.world.routes, s.bookings, map[string]int{}, map[string]int{}}
	for _, flight := range s.flights {
		want.Seats[flight] = seatsPerFlight
	}
	own := map[string][]string{}
	for _, id := range slices.Sorted(maps.Keys(s.bookings)) {
		b := s.bookings[id]
		want.Seats[b.Flight]--
		want.Totals[b.Flight]++
		own[b.Passenger] = append(own[b.Passenger], id)
	}
	for i, name := range s.names {
		until(s.t, "the counts at "+name+" "+when, func() string {
			r := restClient{port: s.port + i}.send("POST", "/cursor", object{"query": `RETURN {airports: LENGTH(airports), routes: LENGTH(routes),
				bookings: ZIP(bookings[*]._key, bookings), seats: ZIP(flights[*]._key, flights[*].seats), totals: ZIP(totals[*]._key, totals[*].booked)}`})
			var got struct{ Result []shopCounts }
			if r.decode(&got); !r.ok() {
				return r.String()
			} else if jsonText(got.Result[0]) != jsonText(want) {
				return fmt.Sprintf("%+v, want %+v", got.Result[0], want)
			}
			return ""
		})
	}
	for _, p := range s.passengers {
		until(s.t, "the bookings that "+p.name+" sees "+when, func() string {
			r := p.browser.send("POST", "/cursor", object{"query": "FOR b IN bookings SORT b._key RETURN b._key"})
			var got struct{ Result []string }
			if r.decode(&got); !r.ok() || !slices.Equal(got.Result, own[p.name]) {
				return fmt.Sprintf("%s, want %v", r, own[p.name])
			}
			return ""
		})
	}
	s.t.Logf("%s: %d bookings, %d refused as sold out", when, len(s.bookings), s.soldOut)
}
