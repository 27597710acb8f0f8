package command

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

// A read of several regions fails unless all of them answer. A write reports what each has done.

// byRegion groups items by region and keeps their order. An item without a region becomes a failed part without one.
func byRegion[C, R, T any](items []T, locate func(T) (string, error), commandOf func([]T) C) []Part[C, R] {
	var parts []Part[C, R]
	partOf := map[string]int{}
	for i, item := range items {
		name, err := locate(item)
		if err != nil {
			parts = append(parts, Part[C, R]{Positions: []int{i}, Err: err})
			continue
		}
		at, known := partOf[name]
		if !known {
			at = len(parts)
			partOf[name] = at
			parts = append(parts, Part[C, R]{Region: name})
		}
		parts[at].Positions = append(parts[at].Positions, i)
	}
	for _, at := range partOf {
		share := make([]T, len(parts[at].Positions))
		for i, position := range parts[at].Positions {
			share[i] = items[position]
		}
		parts[at].Command = commandOf(share)
	}
	return parts
}

// requireRegions returns the error of the first item for which byRegion has found no region.
func requireRegions[C, R any](parts []Part[C, R]) error {
	for i := range parts {
		if e := parts[i].Failure(); e != nil {
			e.Index = parts[i].Positions[0]
			return e
		}
	}
	return nil
}

// admitParts fails unless each item has a region whose rows this location may handle. The regions enforce their policies themselves;
// checking first keeps a write from taking effect in only some of them.
func admitParts[C, R any](rows *api.PlacedRows, parts []Part[C, R]) error {
	if err := requireRegions(parts); err != nil {
		return err
	}
	for i := range parts {
		if err := rows.Admit(parts[i].Region); err != nil {
			return err
		}
	}
	return nil
}

// broadcast runs the same command in each region of a collection.
func broadcast[C, R any](ctx context.Context, rows *api.PlacedRows, run Runner[C, R], cmd C) ([]Part[C, R], error) {
	names, err := rows.Regions()
	if err != nil {
		return nil, err
	}
	parts := make([]Part[C, R], len(names))
	for i, name := range names {
		parts[i] = Part[C, R]{Region: name, Command: cmd}
	}
	run(ctx, parts)
	return parts, nil
}

func readEverywhere[C, R any](ctx context.Context, rows *api.PlacedRows, run Runner[C, R], cmd C) ([]Part[C, R], error) {
	parts, err := broadcast(ctx, rows, run, cmd)
	if err != nil {
		return nil, err
	}
	return parts, withRegionHelp(rows, firstError(parts))
}

func writeEverywhere[C, R any](ctx context.Context, rows *api.PlacedRows, run Runner[C, R], cmd C) error {
	if err := admitAll(rows); err != nil {
		return err
	}
	parts, err := broadcast(ctx, rows, run, cmd)
	if err != nil {
		return err
	}
	return combinedError(parts)
}

// admitAll fails unless this location may handle the rows of all regions of a collection.
func admitAll(rows *api.PlacedRows) error {
	names, err := rows.Regions()
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := rows.Admit(name); err != nil {
			return withRegionHelp(rows, err)
		}
	}
	return nil
}

// withRegionHelp replaces the help of an OutsideRegion error, because a member of one region may be outside another. It passes nil.
func withRegionHelp(rows *api.PlacedRows, err error) error {
	if err == nil || errcode.From(err).Code != errcode.OutsideRegion {
		return err
	}
	e := *errcode.From(err)
	names, _ := rows.Regions() // the command has been split, so they are known
	return e.WithHelp(fmt.Sprintf("The request covers the regions %s. Send it to a member of each, with the header `Selvedge-Region` or the flag `--region`.",
		strings.Join(names, ", ")))
}

// Failure returns a copy of the part's error as it applies to the whole command, or nil. The whole gets its own advice on retries.
func (p *Part[C, R]) Failure() *errcode.Error {
	if p.Err == nil {
		return nil
	}
	e := *errcode.From(p.Err)
	if _, repeatable := e.Advice(); !repeatable.IsNull() {
		e.RestoreAdvice(errcode.Lookup(e.Code).Help, value.Null())
	}
	if e.Index >= 0 && e.Index < len(p.Positions) {
		e.Index = p.Positions[e.Index]
	}
	return &e
}

// NameSilentRegion adds the region to the error of a read that has waited for it in vain, and removes the doubt, which is about
// writes. It passes other errors, and nil.
func NameSilentRegion(err error, region string) error {
	if err == nil {
		return nil
	}
	e := *errcode.From(err)
	switch {
	case e.Code == errcode.RegionUnreachable, e.Region == region: // its message has the name
	case e.Code == errcode.DeadlineExceeded, e.Code == errcode.ShuttingDown, e.Status == statusGatewayTimeout:
		e.Message += fmt.Sprintf("; the request was waiting for region %q", region)
	default:
		return err
	}
	e.Region, e.InDoubt = region, false
	return &e
}

// itemFailure returns the error of a failed part as that of each of its items.
func (p *Part[C, R]) itemFailure() *errcode.Error {
	e := p.Failure()
	e.Index = -1
	return e
}

// firstError returns the error of a read: that of the first region that has failed, or nil.
func firstError[C, R any](parts []Part[C, R]) error {
	for i := range parts {
		if p := &parts[i]; p.Region != "" && p.Err != nil {
			return p.Failure()
		}
	}
	return nil
}

// The statuses that decide how a client treats a failed write.
const (
	statusMisdirected     = 421
	statusTooManyRequests = 429
	statusGatewayTimeout  = 504
)

// combinedError returns nil if all parts of a write have succeeded. Otherwise its error names the regions where the write took effect.
func combinedError[C, R any](parts []Part[C, R]) error {
	var done, failed []string
	var failures []*errcode.Error
	for i := range parts {
		if e := parts[i].Failure(); e != nil {
			failed, failures = append(failed, parts[i].Region), append(failures, e)
		} else {
			done = append(done, parts[i].Region)
		}
	}
	if failures == nil {
		return nil
	}
	e := pickError(failures)
	if done == nil {
		return e
	}
	if e.Status == statusMisdirected || e.Status == statusTooManyRequests { // clients repeat these by themselves
		e = errcode.Fail(errcode.RegionUnreachable, "%s", e.Message)
	}
	e.Message += fmt.Sprintf("; the request failed in %s, and took effect in %s", strings.Join(failed, ", "), strings.Join(done, ", "))
	e.InDoubt, e.Committed, e.RetryAfter = true, false, 0 // the client must treat it neither as without effect nor as done
	return e.WithHelp("Only the regions that failed lack the write.")
}

// pickError chooses the error to report. It prefers one after which the write may have taken effect.
func pickError(failures []*errcode.Error) *errcode.Error {
	i := slices.IndexFunc(failures, func(e *errcode.Error) bool { return e.MayHaveWritten() || e.Status == statusGatewayTimeout })
	e := failures[max(i, 0)]
	e.Committed = !slices.ContainsFunc(failures, func(e *errcode.Error) bool { return !e.Committed })
	return e
}

// inOrder puts the outcomes of items back at their positions. outcomesOf must return one for each item of a part.
func inOrder[C, R, T any](parts []Part[C, R], outcomesOf func(*Part[C, R]) []T) ([]T, error) {
	count := 0
	for i := range parts {
		count += len(parts[i].Positions)
	}
	all := make([]T, count)
	for i := range parts {
		p := &parts[i]
		outcomes := outcomesOf(p)
		if len(outcomes) != len(p.Positions) {
			e := errcode.Fail(errcode.Internal, "region %s has answered %d of %d items", p.Region, len(outcomes), len(p.Positions))
			e.InDoubt = true
			return nil, e
		}
		for j, position := range p.Positions {
			all[position] = outcomes[j]
		}
	}
	return all, nil
}

// checkItemCount applies the limit of a command to all its parts together.
func checkItemCount(items, limit int) error {
	if items > limit {
		return api.Fail(api.BadParameter, "%d items: at most %d in one call", items, limit)
	}
	return nil
}
