package exec

import (
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/plan"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Pool recycles Runs, the executor's per-query state. Allocating one would be a large part of the cost of a point lookup.
type Pool struct{ runs sync.Pool }

// take returns a cleared run. A nil pool allocates it.
func (p *Pool) take() *Run {
	if p != nil {
		if r, ok := p.runs.Get().(*Run); ok {
			return r
		}
	}
	return new(Run)
}

// maxPooledText bounds the buffer that a run keeps for its next use.
const maxPooledText = 256 << 10

// Recycle hands a closed run to a later Start. No goroutine may use it afterwards.
func (p *Pool) Recycle(r *Run) {
	r.documents.reset()
	text := r.documents.text
	*r = Run{}
	if cap(text) <= maxPooledText {
		r.documents.text = text
	}
	p.runs.Put(r)
}

// takeOrNew takes the value that free points to, or allocates one if *free is nil.
func takeOrNew[T any](free **T) *T {
	out := *free
	if out == nil {
		return new(T)
	}
	*free = nil
	return out
}

// documentBuffer holds the documents of one block, the batch of rows that the executor processes at a time. The next block
// overwrites it, so it serves only plans in which no expression or node can keep a document.
type documentBuffer struct{ text []byte }

func (b *documentBuffer) add(doc *rows.Row) value.Value {
	at := len(b.text)
	b.text = doc.AppendDocument(b.text)
	return value.LazyObject(b.text[at:])
}

// reset wipes the text, so that no document data remains in the pool.
func (b *documentBuffer) reset() {
	clear(b.text)
	b.text = b.text[:0]
}

// returnsDocuments reports whether a plan only reads an index and returns the documents as they are, up to a limit.
func returnsDocuments(p *plan.Plan) bool {
	result, ok := p.Root.(*plan.Return)
	if !ok || len(p.Inline) > 0 { // Inline has the subqueries within expressions
		return false
	}
	below := result.Below
	if limit, ok := below.(*plan.LimitNode); ok && !limit.FullCount {
		below = limit.Below
	}
	index, ok := below.(*plan.Index)
	if !ok {
		return false
	}
	_, once := index.Below.(*plan.Singleton) // no outer loop repeats the index scan
	returned, ok := result.Expr.(*ast.Ref)
	return once && ok && returned.Var == index.Fetch.Out
}

// reserve grows the text once for the next documents of the block, where appending would copy it many times. The limits are those of Next.
func (r *Run) reserve(to *Text, maxRows, maxBytes int) {
	n, bytes := 0, 0
	for ; n < maxRows && r.at+n < r.block.n && (maxBytes <= 0 || len(to.JSON)+bytes < maxBytes); n++ {
		bytes += r.program.main.result(&r.t.env, r.block.row(r.at+n)).TextLen() + len(",")
	}
	to.JSON, to.Ends = slices.Grow(to.JSON, bytes), slices.Grow(to.Ends, n)
}
