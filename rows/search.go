package rows

import (
	"errors"

	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/text"
)

// Searcher is a Reader that has inverted and vector indexes. It is apart from Reader so that a wrapper which restricts rows cannot
// pass searches through by embedding. Every hit is a document that Get finds.
type Searcher interface {
	// View finds a view whose collections this caller may all read.
	View(name string) (*View, bool, error)
	// Analyzer finds a built-in or custom analyzer. The error for an unknown one is a *text.AnalyzerError.
	Analyzer(name string) (*text.Analyzer, error)
	// TermStatistics returns what the search needs to score documents and expand typos. The caller may change the result.
	TermStatistics(c *Collection, x *Index, s TextSearch) (search.Statistics, error)
	// Search returns one page of hits. A page shorter than the limit is the last.
	Search(c *Collection, x *Index, s TextSearch) ([]search.Hit, error)
	// Nearest returns about the nearest documents with exact scores, ordered by search.CompareRank. It returns fewer than the limit only if there are no more.
	Nearest(c *Collection, x *Index, s VectorSearch) ([]search.Hit, error)
}

// ErrNoSearch is the error of a reader that is no Searcher.
var ErrNoSearch = errors.New("search indexes cannot be read here: search in an ordinary query")

// View names indexes that are searched together.
type View struct {
	Name  string
	Type  string
	Links []Link // by collection, one for each
}

// LinkPrefix begins the names of the hidden indexes that views create.
const LinkPrefix = "_link_"

// Link names one index of a view. The index may be among the collection's Building.
type Link struct{ Collection, Index string }

// TextSearch is a request to an inverted index.
type TextSearch struct {
	Query      *search.Query
	Scorer     *search.Scorer    // nil if no scores are wanted
	Statistics search.Statistics // nil for those of this reader and collection alone
	Ranked     bool              // hits are ordered by search.CompareRank, and otherwise by key
	After      *search.Hit       // the last hit of the page before
	Limit      int               // positive
	Visible    *Visibility       // nil for all documents
	Interrupt  func() error      // called during long work, which ends with its error; may be nil
}

// VectorSearch is a request to a vector index.
type VectorSearch struct {
	Vector    []float64
	Limit     int          // positive
	Probes    int          // the least number of clusters to visit, or search.AllProbes
	Visible   *Visibility  // nil for all documents
	Interrupt func() error // as in TextSearch
}

// Visibility restricts a search to some documents. Statistics and expansions are as if the others did not exist.
type Visibility struct {
	// ID is equal for restrictions that allow the same documents of one state, which lets the reader cache them. Empty: no caching.
	ID string
	// Keys calls visit with each visible key, in any order and perhaps twice. visit does not keep the key.
	Keys func(visit func(key []byte) error) error
}
