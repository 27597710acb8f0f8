// Package vectors is the stored index for approximate nearest neighbours. It starts no goroutines, and on one kind of processor equal
// rounds write equal bytes.
//
// Vectors are rotated and grouped into clusters, which split as they grow, so there is no training step. A search visits clusters by the
// distance of their centroids. It narrows their members down by 1-bit codes, then by int8 vectors, and scores the rest from the documents.
//
// # Format
//
// Every key begins with Index.Prefix. Numbers are big-endian in keys and little-endian in values.
//
//	r                            root       per page: its checksum u64
//	p | page u32                 directory  per cluster, at most 256: members u32 | deleted u32 | blocks u32 | tail u32 |
//	                                        radius f32 | checksum of the centroid u64 | version u64
//	c | cluster u32              centroid   width × f32
//	b | cluster u32 | block u32  codes      checksum of the w block u64, then per member, at most 64:
//	                                        scale f32 | square f32 | factor f32 | width bits | key length uvarint | key
//	w | cluster u32 | block u32  vectors    per member: width × int8, or width × f32 if its scale is 0
//	d | cluster u32              deleted    per deleted member: its position u32
//	k | document key             locator    cluster uvarint
//
// The width is the dimension, rounded up to a multiple of 64. Every value except a locator is framed:
//
//	format version u8 = 1 | content | checksum u64 (xxhash of the bytes before it)
//
// The format version also fixes the rotation. Cached blocks are named by checksums that lead from the root, so readers of different
// snapshots share what is equal and nothing else. An empty index has no keys.
package vectors
