package operation

// Regional is the rule that routes an API operation when data is geo-partitioned.
//
// Suppose that the fabric "shop" must keep the rows of European customers in Europe. It gets a region "eu": a child database that only
// the European locations store. The collection "customers" is then "placed": its schema stays in "shop", the parent, and each row is
// stored in one region. So creating an index must run in the parent, and reading the key "eu:alice" in "eu". Where no key or document
// implies the region, the client can name it in the HTTP header Selvedge-Region.
type Regional uint8

// The routing classes. A request that names a cursor or a transaction runs where that was opened.
const (
	// Unclassified never runs in a region, and refuses placed collections. An operation on a fabric gets it only if its row names no class.
	Unclassified Regional = iota
	// InParent is for operations on the schema or the configuration, or on no fabric at all. It refuses the header.
	InParent
	// ByHeader runs in the region that the header names. Without the header, an ordinary collection is served by the parent. For a placed
	// one, the gateway fans the request out to the regions if the operation supports that; otherwise it fails unless a region can be inferred.
	ByHeader
	// ByHeaderMetadata is like ByHeader, but the parent answers for placed collections too, because it has their schemas.
	ByHeaderMetadata
	// ByHeaderCount is like ByHeader, but returns only a count, so it also works from outside a region that lets only aggregates out.
	ByHeaderCount
	// ByPath is ByHeader with the region in the path.
	ByPath
	// ByKey runs in the region of the key in its path.
	ByKey
	// ByBody runs in the region of the one document in its body. For an array it is ByHeader.
	ByBody
	// ByBatch runs in the region, or the parent, that all operations in its body share.
	ByBatch
	// ByDeclaration begins a transaction. The request lists its collections in advance, and runs in the one region that fits them all.
	ByDeclaration
	// ByQuery is like ByHeader, but in the parent the handler fans the query out to the regions, or names the one region in which
	// the request must be retried.
	ByQuery
	// ByParts is for a request that wraps other requests. It passes the header on to them.
	ByParts
	// ByLiveQuery is like ByHeader, but its connection stays where it arrives, so an outsider asks the region from the parent.
	ByLiveQuery
)

// TakesRegion reports whether a request may name a region.
func (r Regional) TakesRegion() bool { return r != Unclassified && r != InParent }
