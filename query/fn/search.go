package fn

import "github.com/selvedge-db/selvedge/value"

// SearchRole says where a function of a search may be called.
type SearchRole uint8

// The roles. Other functions have none.
const (
	Condition  SearchRole = iota + 1 // within SEARCH
	Scorer                           // on the variable of a search
	Nearness                         // in the SORT of a vector search
	Neighbours                       // anywhere; the checker turns it into a vector search
)

// ErrorSearch is the number of the error for a search that cannot be answered as it is written.
const ErrorSearch = 10

// ofSearch declares a function that an index answers, so that it cannot be evaluated by itself.
func ofSearch(role SearchRole, returns Types, name, doc string, params ...Param) Function {
	return Function{
		Name: name, Family: "search", Role: role, Reads: true, Cost: 10, Returns: returns, Params: params, Doc: doc,
		Eval: func(c *Context, _ []value.Value) value.Value {
			return c.fail(&Error{Number: ErrorSearch, Text: name + "() needs a search index, and cannot be evaluated here: call it directly in an ordinary query"})
		},
	}
}

var searchFunctions = []Function{
	ofSearch(Condition, Bool, "ANALYZER", "Sets the analyzer of the fields in a SEARCH condition.", one("condition", Bool), one("analyzer", Text)),
	ofSearch(Condition, Bool, "BOOST", "Multiplies the score of a SEARCH condition.", one("condition", Bool), one("factor", Number)),
	ofSearch(Condition, Bool, "EXISTS", "In SEARCH, matches documents that have an indexed value in the field. "+
		"The type is null, bool, numeric, string, type (any of the first three) or analyzer.", one("field", Anything), opt("type", Text), opt("analyzer", Text)),
	ofSearch(Condition, Bool, "PHRASE", "In SEARCH, matches words in their order. A number between two parts skips that many words. "+
		"The last argument may name an analyzer.", one("field", Anything), many("parts", Text|Number|List|Object)),
	ofSearch(Condition, Bool, "LEVENSHTEIN_MATCH", "In SEARCH, matches the maxTerms (64) terms that are nearest to prefix and target, "+
		"within an edit distance. Swapping two neighbours is one edit unless transpositions is false.",
		one("field", Anything), one("target", Text), one("distance", Number), opt("transpositions", Bool), opt("maxTerms", Number), opt("prefix", Text)),
	ofSearch(Condition, Bool, "NGRAM_MATCH", "In SEARCH, matches a field that has a share (0.7) of the target's n-grams in their order. "+
		"The analyzer may stand in place of the threshold.", one("field", Anything), one("target", Text), opt("threshold", Number|Text), opt("analyzer", Text)),
	ofSearch(Condition, Bool, "MATCHES_TEXT", "In SEARCH, matches what a person has typed against all text fields of the index. "+
		"It allows for typos and an unfinished last word. If the index has a language, some of the words are enough.", one("document", Object), one("input", Text)),
	ofSearch(Scorer, Number, "BM25", "Gives the Okapi BM25 score of a document that a search has found. k defaults to 1.2, and b to 0.75.",
		one("document", Object), opt("k", Number), opt("b", Number)),
	ofSearch(Scorer, Number, "TFIDF", "Gives the TF-IDF score of a document that a search has found. With normalize, long fields score less.",
		one("document", Object), opt("normalize", Bool)),
	ofSearch(Neighbours, List, "SIMILAR", "Gives about the limit (100) documents that are nearest to a vector, nearest first. "+
		"It takes a semantic_search view, or a collection with one vector index.", one("view", Collection|Text), one("vector", List), opt("limit", Number)),
}
