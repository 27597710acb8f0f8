package world

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// flood lets Callers callers in each city add lines to carts while more says so, and then waits until every city has them all.
// It returns the acknowledged writes of each city.
func (r *run) flood(ctx context.Context, seed uint64, more func(written int) bool) ([]int, error) {
	ctx, cancel := context.WithTimeout(ctx, r.lengths.Flood+r.lengths.Settle)
	defer cancel()
	// Lines of failed requests are not in the ledger, and must not stand in for those of the flood.
	total, err := r.Shops[Home].CountLines(ctx)
	if err != nil {
		return nil, err
	}
	var written [Cities]atomic.Int64
	err = Each(Cities*Callers, func(caller int) error {
		city, random := caller%Cities, rand.New(rand.NewPCG(seed, uint64(caller)))
		for n := 0; more(n); n++ {
			if err := r.Shops[city].AddToCart(ctx, newLine(random)); err != nil {
				return err
			}
			written[city].Add(1)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	counts := make([]int, Cities)
	for city := range counts {
		counts[city] = int(written[city].Load())
		total += counts[city]
		r.ledger.lines += counts[city]
	}
	for city, shop := range r.Shops {
		var has int
		if err := Until(ctx, 100*time.Millisecond, func() (_ bool, err error) {
			has, err = shop.CountLines(ctx)
			return has >= total, err
		}); err != nil {
			return nil, fmt.Errorf("%s has %d of %d lines: %w", Place(city).City, has, total, err)
		}
	}
	return counts, nil
}
