package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/client"
)

// These benchmarks measure two privacy operations on a customer and their orders (a data subject, as in the GDPR): relocation and erasure. The
// rows are in a region, a part of a fabric that only certain locations store. A key begins with the name of its region.

// regionMove measures the time to move a customer between two regions, each of which has half of the locations.
func regionMove(ctx context.Context, r *regionRun) error {
	half := len(r.names) / 2
	source, target := client.Region{Name: primaryRegion, Locations: r.names[:half]}, client.Region{Name: "us", Locations: r.names[half:]}
	c, err := r.createRegions(ctx, source, target)
	if err != nil {
		return err
	}
	const documents = regionRounds * ordersPerCustomer
	if err := r.members(source)[0].fill(ctx, 0, documents); err != nil {
		return err
	}
	all := samples{}
	for i := range regionRounds {
		began := time.Now()
		name, err := client.Subjects{Client: c}.Move(ctx, fmt.Sprint(primaryRegion, ":c", i), target.Name)
		if err != nil {
			return err
		}
		all.add("seconds", time.Since(began).Seconds())
		if _, err := c.Get(ctx, placedOrders, fmt.Sprint(name, ":", i*ordersPerCustomer), &struct{}{}); err != nil {
			return fmt.Errorf("reading a moved document: %w", err)
		}
	}
	all.report(&r.result)
	return errors.Join(awaitCount(ctx, r.members(source), 0), awaitCount(ctx, r.members(target), documents))
}

// regionReceipt erases one customer of a filled region without waiting for old log entries to expire.
// It measures the time until every location has confirmed the erasure. The receipt is the list of those confirmations.
func regionReceipt(ctx context.Context, r *regionRun) error {
	region := client.Region{Name: primaryRegion, Locations: r.names}
	c, err := r.createRegions(ctx, region)
	if err != nil {
		return err
	}
	members, subjects, began := r.members(region), max(int64(r.Documents)/ordersPerCustomer, 1), time.Now()
	documents := subjects * ordersPerCustomer
	if err := members[0].fill(ctx, 0, documents); err != nil {
		return err
	}
	if err := awaitCount(ctx, members, documents); err != nil {
		return err
	}
	r.result.set("fill_seconds", time.Since(began).Seconds())
	r.result.set("region_mib", float64(documents)*float64(len(members[0].order(documents/2, subjects/2)))/(1<<20))
	began, cpuBefore := time.Now(), cpu()
	receipt, err := client.Subjects{Client: c}.AwaitErasure(ctx, fmt.Sprint(primaryRegion, ":c", subjects/2), true)
	if err != nil {
		return err
	}
	r.result.set("seconds", time.Since(began).Seconds())
	r.result.set("cpu_seconds", cpu()-cpuBefore)
	if len(receipt.Regions) != 1 || len(receipt.Regions[0].Confirmations) != len(members) {
		return fmt.Errorf("the receipt is %+v, want %d confirmations", receipt, len(members))
	}
	for _, p := range members {
		err = errors.Join(err, p.checkCount(ctx, documents-ordersPerCustomer))
	}
	return err
}
