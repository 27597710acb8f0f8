package command

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/errcode"
)

// This file orders the parts of a bulk write to a collection whose rows refer to each other across regions.

// inWaves cuts the parts where an item depends on an earlier one of another region.
func (w WriteMany) inWaves(rows *api.PlacedRows, parts []Part[WriteMany, []Item]) []Part[WriteMany, []Item] {
	if w.Op != Insert || len(parts) < 2 || !rows.RefersToItself() {
		return parts
	}
	regions := make([]string, len(w.Items))
	for i := range parts {
		for _, position := range parts[i].Positions {
			regions[position] = parts[i].Region
		}
	}
	parts = slices.DeleteFunc(parts, func(p Part[WriteMany, []Item]) bool { return p.Err == nil })
	latest := map[string]int{}
	for i, wave := range rows.Waves(w.Items, regions) {
		if regions[i] == "" {
			continue
		}
		if at, exists := latest[regions[i]]; !exists || parts[at].Wave != wave {
			part := Part[WriteMany, []Item]{Region: regions[i], Command: w, Wave: wave}
			part.Command.Items = nil
			latest[regions[i]], parts = len(parts), append(parts, part)
		}
		p := &parts[latest[regions[i]]]
		p.Positions, p.Command.Items = append(p.Positions, i), append(p.Command.Items, w.Items[i])
	}
	return parts
}

// Retry implements Retrier. A removal does not show what its row refers to, so those that another region may have freed run again.
func (w WriteMany) Retry(ctx context.Context, rows *api.PlacedRows, run Runner[WriteMany, []Item], parts []Part[WriteMany, []Item], keyed bool) {
	if w.Op != Remove || len(parts) < 2 || !rows.RefersToItself() {
		return
	}
	for before := len(w.Items); ctx.Err() == nil; {
		var again []Part[WriteMany, []Item]
		var outcomes [][]Item // for each of again, those that its Positions index
		blocked := 0
		for i := range parts {
			if part, count := blockedShare(&parts[i], keyed); count > 0 {
				again, outcomes, blocked = append(again, part), append(outcomes, parts[i].Result), blocked+count
			}
		}
		if blocked == 0 || blocked == before {
			return
		}
		before = blocked
		run(ctx, again)
		for i := range again {
			for j, position := range again[i].Positions {
				switch outcome := &outcomes[i][position]; {
				case !isBlocked(outcome):
				case again[i].Err != nil:
					outcome.Err = again[i].itemFailure()
				case j < len(again[i].Result):
					*outcome = again[i].Result[j]
				}
			}
		}
	}
}

func isBlocked(outcome *Item) bool {
	return outcome.Err != nil && outcome.Err.Code == errcode.StillReferenced
}

// blockedShare returns the part that repeats the removals of rows that were still referred to. An idempotency key stands for the whole
// part, so with one it has the other items too, which are replayed.
func blockedShare(p *Part[WriteMany, []Item], keyed bool) (share Part[WriteMany, []Item], blocked int) {
	if p.Err != nil || len(p.Result) != len(p.Command.Items) {
		return share, 0
	}
	share.Region, share.Command = p.Region, p.Command
	share.Command.Items = nil
	for i := range p.Result {
		if isBlocked(&p.Result[i]) {
			blocked++
		} else if !keyed {
			continue
		}
		share.Positions, share.Command.Items = append(share.Positions, i), append(share.Command.Items, p.Command.Items[i])
	}
	return share, blocked
}
