package search

// Field names a list of terms: what one analyzer makes of the values at one path. Neither part contains a zero byte.
type Field struct {
	Path     string
	Analyzer string
}

// Op is the operator of a Query.
type Op uint8

// The operators. They are sent between locations, so their numbers must not change.
const (
	None     Op = iota // matches nothing
	All                // matches every document
	And                // all Children
	Or                 // at least max(Min, 1) of Children
	Not                // not Children[0]
	Exists             // Field has a term
	Term               // Field has the term Text
	Range              // a term in [Text, Upper); an empty Upper is no bound
	Prefix             // a term that begins with Text
	Like               // a term that matches the pattern Text, with %, _ and \
	Fuzzy              // one of the MaxTerms terms nearest to Text, within Distance
	Phrase             // Children, which are terms or expansions of Field or an Or of terms, each at its Offset from a common position
	Sequence           // at least Min of Children, which are terms of Field, in their order and with any gaps
	Words              // a child that Covers a typed word; the children that cover none come last, and only add to the score
)

// Query is a condition on the terms of a document. It is plain data; its texts are analyzed, and may not be UTF-8.
//
// A matching Term scores its Weight. An expansion (Range, Prefix, Like or Fuzzy) scores the sum of its Statistics.ScoredTerms that the
// document has. And, Or, Phrase and Sequence score the sum of the children that match, each on its own. Words passes
// that sum to Coverage.Score. Other operators score 0.
// Sums are taken in order, so that scores are equal to the last bit everywhere.
type Query struct {
	Op       Op
	Field    Field
	Text     string
	Upper    string
	Children []*Query
	Min      int
	Offset   int     // of a child of a Phrase; not negative
	Boost    float64 // multiplies the score; 0 stands for 1
	Unscored bool    // the score is 0

	MaxTerms       int  // of an expansion; 0 for the default
	Blend          bool // an expansion scores only its best term, and all its terms count as being as frequent as the commonest
	Distance       int  // in code points
	Transpositions bool // swapping two neighbours is one edit
	FixedPrefix    int  // the bytes of Text that a fuzzy match must begin with
	Undecided      bool // a Like matches instead the long terms of which too little is kept to compare them

	Covers uint32 `json:",omitempty"` // of a child of Words: the typed words that it matches, one bit each; of Words: the required ones
	Typo   bool   `json:",omitempty"` // a child of Words matches its words only as typos

	Correction *Correction `json:"-"` // of the Or of a typed word, until Resolve; indexes ignore it
	knownIn    []string    // of a typo: the scopes that have the word as it was typed
	typed      bool        // a way to match a typed word, until equalizeRarity
}

// IsExpansion reports whether the query stands for several terms of the dictionary.
func (q *Query) IsExpansion() bool { return q.Op >= Range && q.Op <= Fuzzy }

// MatchesOnlyNearest reports whether an expansion matches only its scored terms, so that a new term can displace another. A typo of a Words
// query matches all terms within its distance.
func (q *Query) MatchesOnlyNearest() bool { return q.Op == Fuzzy && !q.Typo }

// Walk visits the query and its descendants, parents first.
func (q *Query) Walk(visit func(*Query)) {
	visit(q)
	for _, child := range q.Children {
		child.Walk(visit)
	}
}

// Hit is a document that a search has found.
type Hit struct {
	Key   string
	Score float64
}
