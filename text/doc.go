// Package text parts texts into words: built-in and custom analyzers, the words of a fulltext index, and the language in which such
// an index is asked.
//
// Guarantees: everything is a function of its arguments. Match and Select agree: an index finds a text exactly when the
// text matches the query.
//
// Not guaranteed: that stems are words of the language. Only custom analyzers drop stop words.
//
// Shapes: words are what Unicode Standard Annex 29 calls words, without spaces and punctuation. An analyzer of a
// language folds letters, takes accents off and then stems (Snowball); identity leaves the text whole. The words of a fulltext index
// are folded, keep their accents and are not stemmed; of a word longer than MaxWord only its beginning counts, in the index as
// in a query. Words that are shorter than the index keeps are left out of both, but for several of them that are written without
// spaces and with no other, as in AT&T: together they are one word.
//
// Some scripts put no spaces between words: Chinese and Japanese ones, Thai, Lao, Khmer, Burmese and their neighbours. A
// stretch of text in them is a run, and any part of a run may be a word. Each character of a run has an entry: a fragment, which
// is that character and the two behind it. One interval of entries finds parts of up to three characters; for longer ones the
// texts that have all of their fragments are read. Fragments of two characters would not do: without positions in the index
// 東京都 would find a text with 東京 and 京都, and Thai has too few letters for them.
//
// Inverted indexes have positions, so the analyzers that segment runs make one term of each character. Indexes store the terms of
// analyzers: what an analyzer makes of a text must not change.
//
// A fulltext query is a list of terms, parted by commas: a word, or one with complete: or prefix: before it. Each term
// must match; with | before it it is enough, and with - it must not. Terms take effect from left to right: a,b,|c means
// (a and b) or c. A term of several words means all of them. A term without a word that the index keeps is left out.
//
// Units: lengths of words are counted in code points, offsets in bytes.
//
// Errors: *AnalyzerError lists the built-in analyzers; *QueryError says where a query is wrong.
package text
