package ast

// Search is what a checked loop over a view, or one with SEARCH, has in For.In. It is no CollectionRef, so code that does not know
// it cannot mistake the loop for a scan.
//
// Its children are the collections of Links, which a rewrite cannot replace, and Operands. Rewrites do not enter Cond, because the
// rules of FILTER do not hold there: NOT d.n < 1 differs from d.n >= 1.
type Search struct {
	Source   Collection // a view or a collection
	Links    []Link     // by collection
	Cond     Expr       // made of conditions, fields of the loop's variable, and Operand; nil finds all documents
	Operands []Expr     // they do not use the loop's variable
}

// Link names an inverted index. Index is empty if the query was checked without a reader.
type Link struct {
	Collection *CollectionRef
	Index      string
}

// Operand stands in Search.Cond for one of Search.Operands.
type Operand struct {
	Pos   Pos
	Index int
}

// At gives the place of an expression.
func (e *Search) At() Pos  { return e.Source.Pos }
func (e *Operand) At() Pos { return e.Pos }

func (*Search) expression()  {}
func (*Operand) expression() {}

// WithOperands returns a search condition as the query wrote it.
func WithOperands(cond Expr, operands []Expr) Expr {
	return Rewrite(cond, func(e Expr) Expr {
		if o, ok := e.(*Operand); ok {
			return operands[o.Index]
		}
		return e
	})
}
