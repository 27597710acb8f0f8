package query

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/exec"
	"github.com/selvedge-db/selvedge/query/exec/spill"
	"github.com/selvedge-db/selvedge/rows"
)

// Part makes a request run one part of a scatter-gather query. A collection can be partitioned into regions, such as "eu" and "us", whose
// rows only certain locations may store. Package distribute cuts a query over such a collection into parts that run in the regions, and a
// final part that combines their rows. The plan of a part is not cached.
type Part struct {
	Checked  *check.Checked // replaces Request.Text
	NowMs    int64          // the result of DATE_NOW, which is the same in all parts
	Siblings int            // the number of other regional parts, which may all run on this machine
	// Remote is set for the final part. That part may run outside the regions, and the query's text may contain their data, so query
	// listings do not show the text.
	Remote Remote
}

// Remote is the final part's interface to the regional parts of a query.
type Remote interface {
	exec.Remote
	spill.Residency
	// AddStats returns the statistics of the final part plus those of the regions.
	AddStats(Stats) Stats
	// Warnings returns the warnings that the regions have sent so far.
	Warnings() []Warning
	// Close is called by Execution.Close. It must not block.
	Close()
}

// Scopes belongs to a query that reads the union of several regions; see package union.
type Scopes interface {
	spill.Residency
	// Use sets the context of further reads, for each batch of a streamed query.
	Use(ctx context.Context)
	// Warnings name the regions that a partial result lacks.
	Warnings() []Warning
	// WithholdsText reports whether query listings must not show the text, as for a final part.
	WithholdsText() bool
	// Close is called by Execution.Close.
	Close()
}

// Scopes returns those of the request.
func (x *Execution) Scopes() Scopes { return x.r.Scopes }

// withheldText replaces the text of a query over regions in query listings.
const withheldText = "(a query over regions)"

func (r *Request) remote() Remote {
	if r.Part == nil {
		return nil
	}
	return r.Part.Remote
}

// Check parses the text, and resolves its names. The caller may change the result.
func (r *Request) Check(ctx context.Context, reader rows.Reader) (*check.Checked, error) {
	checked, _, err := r.check(ctx, reader, func(string) {})
	return checked, fault(r.Text, err) // fault converts err into a query error
}

// checked returns a copy that the planner may change. For the final part it omits the partitioned collections, which the regions read.
func (p *Part) checked() *check.Checked {
	c := *p.Checked
	if p.Remote != nil {
		c.Reads = slices.DeleteFunc(slices.Clone(c.Reads), func(c *rows.Collection) bool { return c.Placement != nil })
	}
	return &c
}
