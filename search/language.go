package search

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

// The values of an index's option language that need a name.
const (
	English    = "en"
	NoLanguage = "none" // no stems and no stop words
)

// The limits of synonyms. They bound the size of a query.
const (
	maxSynonymWords   = 4
	maxSynonymsOfWord = 16
)

// language is what an index with the option language knows about words. Such an index ranks typed input by rankedQuery.
type language struct {
	code      string
	stemmer   *text.Analyzer // nil for NoLanguage
	stopWords []string       // sorted
	synonyms  map[string][][]inputWord
	options   value.Value // {language, synonyms}
}

// readLanguage reads the options language and synonyms. It returns nil without a language.
func readLanguage(o *text.Options) *language {
	code, groups := o.Value("language", value.KindString, value.Null()), o.Take("synonyms").Clone()
	if code.IsNull() {
		if !groups.IsNull() {
			o.Fail("synonyms need a language: set it, to none if no other fits")
		}
		return nil
	}
	l := &language{code: code.Str(), stopWords: text.StopWords(code.Str()), options: value.Object().With("language", code)}
	if slices.Contains(text.Languages(), l.code) {
		l.stemmer = text.Stemming(wordStems, l.code)
	} else if l.code != NoLanguage {
		o.Fail("language %.20q is not supported: want one of %s, or none", l.code, strings.Join(text.Languages(), ", "))
	}
	if !groups.IsNull() && groups.Kind() != value.KindArray {
		o.Fail("synonyms must be a list of lists, such as [[sofa, couch]]")
	} else if groups.Len() > 0 {
		o.Set("synonyms", groups)
		l.options, l.synonyms = l.options.With("synonyms", groups), map[string][][]inputWord{}
		for _, group := range groups.Items() {
			l.addSynonyms(o, group)
		}
	}
	return l
}

// addSynonyms lets each text of a group find the others.
func (l *language) addSynonyms(o *text.Options, group value.Value) {
	if group.Kind() != value.KindArray || group.Len() < 2 || group.Len() > maxSynonymsOfWord+1 {
		o.Fail("each member of synonyms must be a list of 2 to %d texts, such as [sofa, couch]", maxSynonymsOfWord+1)
		return
	}
	var entries [][]inputWord
	for _, item := range group.Items() {
		words := l.words(boundInput(item.Str()))
		if item.Kind() != value.KindString || len(words) == 0 || len(words) > maxSynonymWords {
			o.Fail("the synonym %.60s must be a text of 1 to %d words", item.String(), maxSynonymWords)
			return
		}
		entries = append(entries, words)
	}
	for i, entry := range entries {
		key := synonymKey(entry)
		for _, other := range entries {
			otherKey := synonymKey(other)
			if otherKey != key && !slices.ContainsFunc(l.synonyms[key], func(known []inputWord) bool { return synonymKey(known) == otherKey }) {
				l.synonyms[key] = append(l.synonyms[key], other)
			}
		}
		if len(l.synonyms[key]) > maxSynonymsOfWord {
			o.Fail("%.60s has more than %d synonyms: remove some", group.Items()[i].String(), maxSynonymsOfWord)
			return
		}
	}
}

func synonymKey(words []inputWord) string {
	var key strings.Builder
	for _, w := range words {
		for _, stem := range w.stems {
			key.WriteString(stem.Term + w.signs + " ")
		}
	}
	return key.String()
}

// inputWord is a typed word, or a run of characters in a script without spaces.
type inputWord struct {
	tokens, stems []text.Token
	signs         string // see signsAfter
	stop          bool
}

// words splits an input.
func (l *language) words(input string) (words []inputWord) {
	general, _ := text.Builtin(text.General)
	tokens := general.Longest(input)
	for i, token := range tokens {
		if i == 0 || !continuesRun(tokens[i-1], token) {
			signs := signsAfter(input, token.End)
			words = append(words, inputWord{signs: signs, stop: signs == "" && l.isStopWord(token.Term)})
		}
		w := &words[len(words)-1]
		w.tokens, w.stems = append(w.tokens, token), append(w.stems, text.Token{Term: l.stem(token.Term)})
	}
	return words
}

func (l *language) isStopWord(term string) bool {
	_, found := slices.BinarySearch(l.stopWords, term)
	return found
}

func (l *language) stem(term string) string {
	if l.stemmer == nil {
		return term
	}
	return l.stemmer.Stem(term)
}

// Language returns the options language and synonyms as an object, or null if the index has no language.
func (x *Index) Language() value.Value {
	if x.language == nil {
		return value.Null()
	}
	return x.language.options
}
