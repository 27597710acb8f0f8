package nexmark_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/bench/nexmark"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
)

const start = 1_767_225_600_000

func events(seed uint64, n, rate int) []nexmark.Event {
	g := nexmark.New(seed, start, rate)
	out := make([]nexmark.Event, n)
	for i := range out {
		out[i] = g.Next()
	}
	return out
}

// TestResults compares the results of each query with a plain computation over the same events.
func TestResults(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2) {
		all := events(seed, 4000, 100) // 40 seconds
		for _, q := range nexmark.Queries() {
			got, want := run(t, &q, all), referenceQueries[q.Name](all)
			if q.Name == "q4" {
				got = lastOfEachCategory(got)
			}
			slices.Sort(got)
			if slices.Sort(want); !slices.Equal(got, want) || len(want) == 0 {
				t.Errorf("seed %d, %s gives %d rows, want %d: %.500s\nwant %.500s", seed, q.Name, len(got), len(want), fmt.Sprint(got), fmt.Sprint(want))
			}
		}
	}
}

// run executes a query over the events, closes all its windows at the end, and returns its rows.
func run(t *testing.T, q *nexmark.Query, all []nexmark.Event) (rows []string) {
	t.Helper()
	plan, err := q.Compile()
	if err != nil {
		t.Fatal(err)
	}
	r, left := plan.New(), nexmark.Inputs(plan, all)
	// upto is the time up to which the input is complete. It stays 0 until all events are consumed, and then closes the windows.
	for upto := int64(0); ; {
		out := r.Do(&flow.Step{Events: left[:min(len(left), 1000)], Now: start, Upto: upto})
		if len(out.Faults) > 0 || len(out.Late) > 0 {
			t.Fatalf("%s: %d late, faults %v", q.Name, len(out.Late), out.Faults)
		}
		for _, row := range out.Rows {
			rows = append(rows, string(row.Text))
		}
		if left = left[out.Consumed:]; len(left) > 0 || out.More { // More asks for another step
			continue
		}
		if upto > 0 {
			return rows
		}
		upto = start + 3_600_000
	}
}

// referenceQueries computes the expected rows of each query in plain Go.
var referenceQueries = map[string]func([]nexmark.Event) []string{
	"q0": func(all []nexmark.Event) []string { return eachBid(all, 1) },
	"q1": func(all []nexmark.Event) []string { return eachBid(all, 0.908) },
	"q2": func(all []nexmark.Event) (out []string) {
		for _, e := range all {
			if e.Stream == nexmark.Bids && e.Auction%123 == 0 {
				out = append(out, fmt.Sprintf(`{"auction":%d,"price":%d}`, e.Auction, e.Price))
			}
		}
		return out
	},
	"q4": averagePrices,
	"q5": mostBids,
	"q7": highestBids,
	"q8": newSellers,
}

func eachBid(all []nexmark.Event, rate float64) (out []string) {
	for _, e := range all {
		if e.Stream != nexmark.Bids {
			continue
		}
		var bid struct {
			Auction  int64   `json:"auction"`
			Bidder   int64   `json:"bidder"`
			DateTime int64   `json:"dateTime"`
			Extra    string  `json:"extra"`
			Price    float64 `json:"price"`
		}
		if json.Unmarshal(e.JSON(), &bid) != nil {
			return nil
		}
		bid.Price *= rate
		text, _ := json.Marshal(bid)
		out = append(out, string(text))
	}
	return out
}

func lastOfEachCategory(rows []string) []string {
	last := map[int]string{}
	for _, row := range rows {
		var r struct{ Category int }
		if json.Unmarshal([]byte(row), &r) != nil {
			return nil
		}
		last[r.Category] = row
	}
	return slices.Collect(maps.Values(last))
}

func averagePrices(all []nexmark.Event) (out []string) {
	auctions, winning := map[int64]nexmark.Event{}, map[int64]int64{}
	for _, e := range all {
		if e.Stream == nexmark.Auctions {
			auctions[e.ID] = e
		} else if e.Stream == nexmark.Bids && e.Time < auctions[e.Auction].Time+10_000 {
			winning[e.Auction] = max(winning[e.Auction], e.Price)
		}
	}
	sums, counts := map[int64]int64{}, map[int64]int64{}
	for id, price := range winning {
		sums[auctions[id].Category] += price
		counts[auctions[id].Category]++
	}
	for category, n := range counts {
		text, _ := json.Marshal(map[string]any{"auctions": n, "category": category, "price": float64(sums[category]) / float64(n)})
		out = append(out, string(text))
	}
	return out
}

func mostBids(all []nexmark.Event) (out []string) {
	counts := map[int64]map[int64]int{} // by the end of the window and the auction
	for _, e := range all {
		for end := e.Time/2000*2000 + 2000; e.Stream == nexmark.Bids && end <= e.Time+10_000; end += 2000 {
			if counts[end] == nil {
				counts[end] = map[int64]int{}
			}
			counts[end][e.Auction]++
		}
	}
	for end, byAuction := range counts {
		maxBids := slices.Max(slices.Collect(maps.Values(byAuction)))
		for auction, n := range byAuction {
			if n == maxBids {
				out = append(out, fmt.Sprintf(`{"auction":%d,"n":%d,"until":%d}`, auction, n, end))
			}
		}
	}
	return out
}

func highestBids(all []nexmark.Event) (out []string) {
	highest := map[int64]int64{}
	for _, e := range all {
		highest[e.Time/10_000] = max(highest[e.Time/10_000], e.Price)
	}
	for _, e := range all {
		if e.Stream == nexmark.Bids && e.Price == highest[e.Time/10_000] {
			out = append(out, fmt.Sprintf(`{"auction":%d,"bidder":%d,"dateTime":%d,"price":%d}`, e.Auction, e.Bidder, e.Time, e.Price))
		}
	}
	return out
}

func newSellers(all []nexmark.Event) (out []string) {
	type seller struct{ id, window int64 }
	sells := map[seller]bool{}
	for _, e := range all {
		if e.Stream == nexmark.Auctions {
			sells[seller{e.Seller, e.Time / 10_000}] = true
		}
	}
	for _, e := range all {
		if e.Stream == nexmark.Persons && sells[seller{e.ID, e.Time / 10_000}] {
			out = append(out, fmt.Sprintf(`{"id":%d,"name":%q,"start":%d}`, e.ID, e.Name, e.Time/10_000*10_000))
		}
	}
	return out
}
