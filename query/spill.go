package query

import (
	"context"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/internal/env/spool"
	"github.com/selvedge-db/selvedge/query/exec"
	"github.com/selvedge-db/selvedge/query/exec/spill"
)

// minSpillMemory is the lowest memory limit with which a query spills. Below it, the buffers of files and of the result take too much.
const minSpillMemory = 2 << 20

func (x *Execution) spillConfig() spill.Config {
	if x.memory() < minSpillMemory || x.r.Tenant == "" {
		return spill.Config{}
	}
	c := spill.Config{Folder: x.e.spills, Owner: x.r.Tenant, Quota: x.e.limits.Spill, Residency: x.r.Scopes}
	if remote := x.r.remote(); remote != nil {
		c.Residency = remote
	}
	return c
}

// maxMemorySplit keeps the parts of a query over many shards from spilling small sorts and joins.
const maxMemorySplit = 16

// workMemory divides the memory limit among the regional parts of a query, which run at the same time. It only makes them spill earlier.
func (x *Execution) workMemory() int64 {
	if x.r.Part == nil || x.r.Part.Siblings <= 0 || x.memory() < minSpillMemory {
		return 0
	}
	return max(minSpillMemory, x.memory()/int64(1+min(x.r.Part.Siblings, maxMemorySplit-1)))
}

// spillFault explains why a query could not spill. It returns other errors as they are.
func (x *Execution) spillFault(err error) error {
	var cause string
	switch {
	case errors.Is(err, spool.ErrQuota):
		cause = fmt.Sprintf("the queries of a tenant may spill %d bytes to disk; close unused cursors, raise limits.query.spill,", x.e.limits.Spill)
	case errors.Is(err, spool.ErrNoSpace):
		cause = "the disk has too little free space to spill to; free some,"
	case errors.Is(err, spill.ErrResidency):
		cause = "a location outside a region may not spill its rows to disk; send the query to a member of all regions that it reads,"
	default:
		return err
	}
	return &Error{Number: NumberResource, Code: "query-spill",
		Message: fmt.Sprintf("resource limit exceeded: the query is short of memory (the limit is %d bytes), and %s or narrow the query with FILTER or LIMIT", x.memory(), cause)}
}

// partRows bounds the offsets of a part, which for short rows take more than their text.
const partRows = 8192

// fill adds one part to a result that is computed at once. That of a query that writes stays in memory, where the commit revises it.
func (x *Execution) fill(ctx context.Context, run *exec.Run) (more bool, err error) {
	b := &x.buffer
	if b.overflow == nil {
		more, err = b.some(ctx, run, partRows)
		if more && err == nil && x.r.Paged && !x.plan.program.Plan().Writes && run.MustSpill(b.held, partBytes) {
			b.overflow, err = spill.NewQueue(x.spillConfig())
		}
		return more, err
	}
	part := &b.scratch
	part.JSON, part.Ends = part.JSON[:0], part.Ends[:0]
	more, err = run.Next(ctx, part, partRows, partBytes)
	for row := 0; row < len(part.Ends) && err == nil; row++ {
		err = b.overflow.Add(part.JSON[start(part, row):part.Ends[row]])
	}
	b.rows += int64(len(part.Ends))
	if !more && err == nil {
		b.scratch = exec.Text{}
		err = b.overflow.Finish()
	}
	x.spilled.Store(b.overflow.Written())
	return more, err
}

// loadSpilled reads the next part of the result from disk, once those in memory are handed out.
func (x *Execution) loadSpilled() error {
	b := &x.buffer
	if b.overflow == nil || len(b.parts) > 0 {
		return nil
	}
	part := exec.Text{JSON: make([]byte, 0, partBytes+partBytes/32)}
	for len(part.JSON) < partBytes && int64(len(part.Ends)) < b.left() {
		row, err := b.overflow.Next()
		if err != nil {
			x.err = err
			b.clear()
			return err
		}
		part.JSON = append(append(part.JSON, row...), ',')
		part.Ends = append(part.Ends, len(part.JSON)-1)
	}
	if int64(len(part.Ends)) == b.left() {
		b.overflow.Close()
		b.overflow = nil
	}
	b.parts = append(b.parts, part)
	return nil
}

// pageIsFull stops a stream of large rows before they add up to the memory limit.
func (x *Execution) pageIsFull() bool {
	return x.r.Paged && x.buffer.left() > 0 && x.memory() > 0 && x.buffer.held > x.memory()/8
}
