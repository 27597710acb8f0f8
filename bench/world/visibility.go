package world

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"
)

// pollInterval is the resolution of the visibility. A shorter one would make the polls the larger part of the load.
const pollInterval = 10 * time.Millisecond

// probe writes a line in each city in turn, and returns the times from the start of each write until all cities show it.
func probe(ctx context.Context, shops []Shop, length, limit time.Duration, seed uint64) (times []time.Duration, err error) {
	random := rand.New(rand.NewPCG(seed, 1))
	// Only whole turns, so that each city has the same weight.
	for began := time.Now(); time.Since(began) < length; {
		for city := range shops {
			took, err := probeOnce(ctx, shops, city, newLine(random), limit)
			if err != nil {
				return nil, err
			}
			times = append(times, took)
		}
	}
	return times, nil
}

func probeOnce(ctx context.Context, shops []Shop, origin int, line Line, limit time.Duration) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	began := time.Now()
	written := make(chan error, 1)
	go func() { written <- shops[origin].AddToCart(ctx, line) }()
	// One city is polled at a time. The farthest comes last, so that the reads of the others rarely add to the time.
	order := []int{0, 1, 2, 3, 4}
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(OneWay(origin, a), OneWay(origin, b)) })
	for _, city := range order {
		if err := Until(ctx, pollInterval, func() (bool, error) { return shops[city].HasLine(ctx, line.Key) }); err != nil {
			return 0, cmp.Or(<-written, err)
		}
	}
	took := time.Since(began)
	return took, <-written
}

// Until repeats a check until it holds. If the context ends first, it returns the last error.
func Until(ctx context.Context, interval time.Duration, check func() (bool, error)) error {
	for {
		holds, err := check()
		if holds && err == nil {
			return nil
		}
		if !sleep(ctx, interval) {
			return cmp.Or(err, ctx.Err())
		}
	}
}
