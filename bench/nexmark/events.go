// Package nexmark implements queries of the Nexmark benchmark (q0, q1, q2, q4, q5, q7 and q8) as pipelines, and generates their
// events. The events model an auction house, where persons register, open auctions and bid.
//
// Guarantees: the same seed gives the same events. Of every 50 events, one is a person, 3 are auctions and 46 are bids. Their
// sizes and the skew towards popular auctions, sellers and bidders are the benchmark's defaults.
package nexmark

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
)

// Stream is one of the three streams.
type Stream string

// The streams, by the names that the queries have for them.
const (
	Persons  Stream = "persons"
	Auctions Stream = "auctions"
	Bids     Stream = "bids"
)

// Event is a person, an auction or a bid.
type Event struct {
	Stream   Stream
	Time     int64 // Unix milliseconds
	ID       int64 // of a person or an auction
	Name     string
	Seller   int64 // of an auction
	Category int64 // likewise
	Auction  int64 // this and the following fields belong to a bid
	Bidder   int64
	Price    int64
}

// Proportions of the streams, and ids of the first of each kind.
const (
	eventsPerRound = 50 // events after which the mix repeats
	newPersons     = 1  // per round; they come first
	newAuctions    = 3  // per round, after the persons; the rest are bids
	firstID        = 1000
	categories     = 5
)

// These constants skew the events towards popular persons and auctions.
const (
	activePersons = 1000 // persons who sell and bid
	openAuctions  = 100  // auctions that get bids
	popularOneIn  = 100  // one in this many persons or auctions is popular
	nameLength    = 12
)

// averageBytes is the average size of an event as JSON, by stream.
var averageBytes = map[Stream]int{Persons: 200, Auctions: 500, Bids: 100}

// Generator makes events.
type Generator struct {
	random    *rand.Rand
	start     int64 // Unix milliseconds
	rate      int   // events a second
	generated int64
}

// New returns a generator with a given rate of events per second.
func New(seed uint64, start int64, rate int) *Generator {
	return &Generator{random: rand.New(rand.NewPCG(seed, 0)), start: start, rate: rate}
}

// Next makes an event.
func (g *Generator) Next() Event {
	n, slot := g.generated/eventsPerRound, g.generated%eventsPerRound
	e := Event{Time: g.start + g.generated*1000/int64(g.rate)}
	g.generated++
	persons, auctions := n*newPersons+min(slot, newPersons), n*newAuctions+min(max(slot-newPersons, 0), newAuctions)
	switch {
	case slot < newPersons:
		e.Stream, e.ID, e.Name = Persons, firstID+persons, g.randomName()
	case slot < newPersons+newAuctions:
		e.Stream, e.ID, e.Name, e.Category = Auctions, firstID+auctions, g.randomName(), 10+g.random.Int64N(categories)
		e.Seller = g.pick(persons, activePersons, 4, 0)
	default:
		e.Stream, e.Price = Bids, int64(math.Round(math.Pow(10, g.random.Float64()*6)*100))
		e.Auction, e.Bidder = g.pick(auctions, openAuctions, 2, 0), g.pick(persons, activePersons, 4, 1)
	}
	return e
}

// pick returns the id of a person or auction. In one of `oneIn` cases it is a
// random one of the most recent `newest`, and otherwise a popular one. `popularOffset` gives
// sellers and bidders different popular ids.
func (g *Generator) pick(generated, newest, oneIn, popularOffset int64) int64 {
	if g.random.Int64N(oneIn) > 0 {
		return firstID + min((generated-1)/popularOneIn*popularOneIn+popularOffset, generated-1)
	}
	return firstID + generated - 1 - g.random.Int64N(min(generated, newest))
}

func (g *Generator) randomName() string {
	b := make([]byte, nameLength)
	for i := range b {
		b[i] = byte('a' + g.random.IntN(26))
	}
	return string(b)
}

// JSON is the event as a message.
func (e *Event) JSON() []byte {
	var b []byte
	switch e.Stream {
	case Persons:
		b = fmt.Appendf(nil, `{"id":%d,"name":%q,"emailAddress":"%s@example.org","creditCard":"0000 0000 0000 %04d","city":"Portland","state":"OR"`, e.ID, e.Name, e.Name, e.ID%10_000)
	case Auctions:
		b = fmt.Appendf(nil, `{"id":%d,"itemName":%q,"initialBid":%d,"reserve":%d,"expires":%d,"seller":%d,"category":%d`, e.ID, e.Name, 100, 1000, e.Time+10_000, e.Seller, e.Category)
	default:
		b = fmt.Appendf(nil, `{"auction":%d,"bidder":%d,"price":%d,"channel":"web"`, e.Auction, e.Bidder, e.Price)
	}
	b = fmt.Appendf(b, `,"dateTime":%d,"extra":"`, e.Time)
	return append(append(b, strings.Repeat("x", max(0, averageBytes[e.Stream]-len(b)-2))...), `"}`...)
}
