// Package inverted stores the terms of documents in immutable segments, and answers a search.Query from them.
//
// A segment has at most 65,536 documents and about 8 MiB, so one batch can write or replace it. Its documents are numbered in the
// order of their keys. A changed document is marked as deleted and added to a new segment; a merge drops what is marked. The same
// marks hide rows from a caller, and statistics leave marked documents out, so scores never depend on how far merging has come.
//
// One list of postings for each term was the alternative. It rewrites a block for nearly every word of a new document, while a segment
// writes a few large values in key order.
//
// # Format
//
// Numbers in values are uvarints, hashes have 8 bytes, and texts begin with their length. The caller stores the Manifest.
//
//	prefix | segment u64 | block u32    a block: first the pages of keys, then those of terms and long lists, last the header
//	prefix | segment u64                the bitmap of the live documents, if some are deleted
//
//	manifest   next number; count; for each segment: number, hash, blocks, bytes, documents, live documents, hash of the bitmap
//	header     last key; first key of each page of keys; count; first term and block of each page of terms
//	page       for each entry: bytes shared with the one before, the rest of its text, its payload
//	term       path, 0, analyzer, 0, then 1 and the term; or nothing, for the list of all documents that have the field
//	payload    none for a key; for a term: documents, block of the postings or 0, and for 0 the postings and positions
//	postings   the documents, u16 little-endian; their impacts, big-endian, in as many bytes as the highest needs; n, one byte
//	impact     (frequency - 1) << n | length of the field
//	positions  for each occurrence: distance to the one before in its document. Those of a long list are in the next block
//
// The package starts no goroutines. A Set may be searched from many.
package inverted
