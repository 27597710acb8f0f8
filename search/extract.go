package search

import (
	"fmt"
	"unicode"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

// The limits of one document in one index.
const (
	maxTextBytes     = 1 << 20
	maxDistinctTerms = 100_000
	maxOccurrences   = 2_000_000
)

const (
	positionGap    = 100 // keeps a phrase within one element of an array
	maxTitleWords  = 5   // a longer title has no head word
	maxCachedPaths = 1024
)

// TermSink receives the terms of a document. A field may come several times; its positions never decrease.
type TermSink interface {
	// Field is followed by at least one term.
	Field(f Field)
	// Term must not keep its argument.
	Term(term []byte, position uint32)
}

// Extractor finds the terms of many documents. It belongs to one goroutine.
type Extractor struct {
	index      *Index
	collection string
	tokenizers []*text.Tokenizer                    // like index.analyzers
	stemmer    *text.Tokenizer                      // nil unless the index has a language with stems
	paths      map[string]string                    // interned
	visit      func(term []byte, position int) bool // emit, bound once
	visitTitle func(term []byte, position int) bool // keepHeadWord, bound once
	buffer     []byte
	title      titleWords

	sink        TermSink
	path        []byte
	analyzer    string // of the current field
	announced   bool   // the sink knows the current field
	arrays      int    // how many enclose the current value
	base        int    // the first position of the current value
	occurrences int
	textBytes   int
}

// NewExtractor returns an extractor for the documents of a collection. It caches stems, so it pays to keep it.
func (x *Index) NewExtractor(collection string) *Extractor {
	e := &Extractor{index: x, collection: collection, paths: map[string]string{}}
	for _, a := range x.analyzers {
		e.tokenizers = append(e.tokenizers, a.NewTokenizer())
	}
	if x.language != nil && x.language.stemmer != nil {
		e.stemmer = x.language.stemmer.NewTokenizer()
	}
	e.visit, e.visitTitle = e.emit, e.keepHeadWord
	return e
}

// Extract gives the sink the terms of a document. content is canonical JSON without _id, _key and _rev. Of a document that Check would
// refuse, such as a merged one, it gives the first maxOccurrences terms.
func (e *Extractor) Extract(key string, content []byte, sink TermSink) {
	e.sink, e.occurrences = sink, 0
	root := e.index.root
	if a := root.child("_id"); a != nil {
		e.addMember(a, "_id", value.String(e.collection+"/"+key))
	}
	if a := root.child("_key"); a != nil {
		e.addMember(a, "_key", value.String(key))
	}
	e.occurrences = 0 // Check counts only the content
	e.addMembers(root, value.LazyObject(content))
	e.sink = nil
}

func (e *Extractor) addMembers(a *attribute, object value.Value) {
	add := func(name string, v value.Value) {
		if a != e.index.root || name != "_id" && name != "_key" && name != "_rev" {
			e.addMember(a.child(name), name, v)
		}
	}
	if a.includeAll {
		for _, m := range object.Members() {
			add(m.Name, m.Value)
		}
		return
	}
	for _, name := range a.names {
		if v, ok := object.Get(name); ok {
			add(name, v)
		}
	}
}

func (e *Extractor) addMember(a *attribute, name string, v value.Value) {
	length := len(e.path)
	e.path = appendName(e.path, name)
	e.addValue(a, v)
	e.path = e.path[:length]
}

func (e *Extractor) addValue(a *attribute, v value.Value) {
	if len(e.path[1:]) > maxPathBytes || e.occurrences > maxOccurrences {
		return
	}
	if e.arrays == 0 {
		e.base = 0 // only an array can bring a field back
	}
	switch v.Kind() {
	case value.KindString:
		e.addString(a, v.Str())
	case value.KindArray:
		e.addItems(a, v.Items())
	case value.KindObject:
		e.addTyped(a, append(e.buffer[:0], containerMarker...))
		e.addMembers(a, v)
	default:
		e.addTyped(a, value.AppendKey(e.buffer[:0], v))
	}
}

func (e *Extractor) addItems(a *attribute, items []value.Value) {
	if len(items) == 0 || a.trackPositions {
		e.addTyped(a, append(e.buffer[:0], containerMarker...))
	}
	length := len(e.path)
	e.arrays++
	for i, item := range items {
		if a.trackPositions {
			e.path = appendListPosition(e.path, int64(i))
		}
		e.addValue(a, item)
		e.path = e.path[:length]
	}
	e.arrays--
}

// addTyped emits a term that was built in e.buffer.
func (e *Extractor) addTyped(a *attribute, term []byte) {
	if e.buffer = term; len(a.analyzers) > 0 {
		e.analyzer, e.announced = typedValues, false
		e.emit(term, 0)
	}
}

func (e *Extractor) addString(a *attribute, s string) {
	if len(a.analyzers) == 0 {
		return
	}
	e.textBytes += len(s)
	positions := 0
	for _, i := range a.analyzers {
		e.analyzer, e.announced = e.index.analyzers[i].Name, false
		positions = max(positions, e.tokenizers[i].Each(s, e.visit))
		if e.analyzer == text.General && len(a.path) > 0 { // Typed searches only named fields
			e.addHiddenTerms(s)
		}
	}
	if positions == 0 {
		e.addTyped(a, append(e.buffer[:0], stringMarker...))
	} else if a.title && positions <= maxTitleWords {
		e.addHeadWord(e.tokenizers[a.analyzers[0]], s)
	}
	e.base += positions + positionGap
}

// addHiddenTerms emits what only Typed looks for.
func (e *Extractor) addHiddenTerms(s string) {
	if e.addTokens(joinedCodes, s, eachCode); e.index.language != nil {
		e.addTokens(signedWords, s, eachSignedWord)
	}
	if e.stemmer != nil {
		e.analyzer, e.announced = wordStems, false
		e.stemmer.Each(s, e.visit)
	}
}

func (e *Extractor) addTokens(analyzer, s string, each func(string, func(text.Token))) {
	e.analyzer, e.announced = analyzer, false
	position := 0
	each(s, func(token text.Token) {
		e.emit([]byte(token.Term), position)
		position++
	})
}

// titleWords is the state of addHeadWord.
type titleWords struct {
	text      string
	tokenizer *text.Tokenizer
	named     []byte // see namedWords; empty unless the head word is capitalized, and follows another
}

// addHeadWord emits the last word of a title that is no quantity and precedes any preposition: cutter in "Cutter for pizza".
func (e *Extractor) addHeadWord(t *text.Tokenizer, title string) {
	e.buffer, e.title = e.buffer[:0], titleWords{title, t, e.title.named[:0]}
	t.Each(title, e.visitTitle)
	if len(e.buffer) > 0 {
		e.analyzer, e.announced = headWords, false
		e.emit(e.buffer, 0)
	}
	e.title.text = "" // or the extractor would keep the document in memory
	if len(e.title.named) > 0 {
		e.analyzer, e.announced = namedWords, false
		e.emit(e.title.named, 0)
	}
}

func (e *Extractor) keepHeadWord(term []byte, _ int) bool {
	if term[0]-'0' < 10 || len(term) > maxTermBytes || isPreposition(term) {
		return len(e.buffer) == 0
	}
	if first, _ := utf8.DecodeRuneInString(e.title.text[e.title.tokenizer.Start():]); !unicode.IsUpper(first) {
		e.title.named = e.title.named[:0]
	} else if len(e.title.named) == 0 {
		e.title.named = append(e.title.named, e.buffer...)
	}
	e.buffer = append(e.buffer[:0], term...)
	return true
}

func isPreposition(term []byte) bool {
	switch string(term) {
	case "for", "with", "of", "in", "fur", "mit", "a", "de", "pour", "avec", "di", "per", "con", "para", "voor", "met":
		return true
	}
	return false
}

func (e *Extractor) emit(term []byte, position int) bool {
	if e.occurrences += 1 + min(len(term), maxTermBytes)/32; e.occurrences > maxOccurrences { // long terms count more, which bounds their bytes
		return false
	}
	if !e.announced {
		e.announce()
	}
	if len(term) > maxTermBytes {
		e.buffer = appendShortened(e.buffer[:0], term)
		term = e.buffer
	}
	e.sink.Term(term, uint32(e.base+position))
	return true
}

func (e *Extractor) announce() {
	path, ok := e.paths[string(e.path[1:])]
	if !ok {
		if len(e.paths) == maxCachedPaths {
			clear(e.paths)
		}
		path = string(e.path[1:])
		e.paths[path] = path
	}
	e.sink.Field(Field{Path: path, Analyzer: e.analyzer})
	e.announced = true
}

// Check refuses a document beyond the limits. size is the length of its JSON.
func (x *Index) Check(doc value.Value, size int) error {
	if size <= maxDistinctTerms/x.termsPerByte {
		return nil
	}
	counter := &termCounter{fields: map[Field]map[string]bool{}}
	e := x.NewExtractor("")
	e.sink = counter
	e.addMembers(x.root, doc)
	const advice = "split the document, or index fewer fields"
	switch {
	case e.textBytes > maxTextBytes:
		return fmt.Errorf("the document has more than 1 MiB (%d bytes) of indexed text: %s", maxTextBytes, advice)
	case counter.distinct > maxDistinctTerms:
		return fmt.Errorf("the document has more than %d different terms: %s", maxDistinctTerms, advice)
	case e.occurrences > maxOccurrences:
		return fmt.Errorf("the document has more than %d occurrences of terms: %s", maxOccurrences, advice)
	}
	return nil
}

// termCounter counts distinct terms until they exceed the limit.
type termCounter struct {
	fields   map[Field]map[string]bool
	current  map[string]bool
	distinct int
}

// Field implements TermSink.
func (c *termCounter) Field(f Field) {
	if c.fields[f] == nil && c.distinct <= maxDistinctTerms {
		c.fields[f] = map[string]bool{}
	}
	c.current = c.fields[f]
}

// Term implements TermSink.
func (c *termCounter) Term(term []byte, _ uint32) {
	if c.distinct <= maxDistinctTerms && !c.current[string(term)] {
		c.current[string(term)] = true
		c.distinct++
	}
}
