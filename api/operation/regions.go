package operation

import "strings"

// Regional is the rule that routes an API operation when data is geo-partitioned.
//
// Suppose that the fabric "shop" must keep the rows of European customers in Europe. It gets a region "eu": a child database that only
// the European locations store. The collection "customers" is then "placed": its schema stays in "shop", the parent, and each row is
// stored in one region. So creating an index must run in the parent, and reading the key "eu:alice" in "eu". Where no key or document
// implies the region, the client can name it in the HTTP header Selvedge-Region.
type Regional uint8

// The routing classes. A request that names a cursor or a transaction runs where that was opened.
const (
	// Unclassified never runs in a region, and refuses placed collections. An operation on a fabric gets it only if regionalIDs omits it.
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
)

// regionalIDs lists the operations of each class by Spec.ID. An operation that addresses no fabric may be omitted, and is then InParent.
// Package gateway/openapi has the HTTP route and a summary of each.
var regionalIDs = map[Regional]string{
	// Access control, schema, deployed code and settings, which all regions share. In these names, a Ticket is a short-lived access token,
	// a Worker a saved query, a StreamApp a pipeline, a Site a static website, and a Subject an end user. freeUser and freeKey lift the
	// restriction to roles, keepStream sets retention and compaction, and UnplacedRows are rows of a placed collection left in the parent.
	InParent: `listIssuers getIssuer setIssuer dropIssuer revokeTickets
		listRoles showRole setRole removeRole createTicket getUserRoles setUserRoles freeUser getKeyRoles setKeyRoles freeKey
		listFabrics createFabric listFabricsInFull getFabric setFabricLocations getFabricMetadata replaceFabricMetadata updateFabricMetadata dropFabric
		createCollection dropCollection setCollectionProperties setCollectionMetadata renameCollection listUnplacedRows removeUnplacedRows
		createKeyValueCollection dropKeyValueCollection createIndex createIndexOfType dropIndex
		listRules listFunctions listUserFunctions createUserFunction dropUserFunction
		saveWorker listWorkers importWorkers getWorker updateWorker removeWorker
		getApplication pullApplication diffApplication applyApplication
		deployPipeline movePipeline dropPipeline
		listStreamApps createStreamApp checkStreamApp listStreamAppSamples getStreamApp updateStreamApp activateStreamApp dropStreamApp
		deployFunction dropFunction rollBackFunction listSecrets setSecret dropSecret
		getSite putSite dropSite getSubjectLimits setSubjectLimits
		listGraphs createGraph getGraph dropGraph listVertexCollections addVertexCollection removeVertexCollection
		listEdgeCollections addEdgeDefinition replaceEdgeDefinition removeEdgeDefinition
		createStream keepStream dropStream listAudit getUsage
		listRegions createRegion getRegion updateRegion dropRegion`,

	// Operations on many rows, or on what each region has of its own: running queries and code, transactions, subscriptions, presence
	// channels (rooms, with their guests) and, in the last line, replication and membership. Figures are statistics, Faults are dead
	// letters, and Deliveries are attempts to send outgoing requests. setAnchor chooses the location that decides on membership.
	ByHeader: `getCollectionFigures getHomes truncateCollection readDocuments removeDocuments listEdges
		listConflicts followChanges followChangesBySocket
		listKeysOfValues truncateKeyValues setValues getValues removeValues insertPoints importLines importRows exportCollection
		countKeyValueGroup listKeyValueGroups groupKeyValues
		followQuery followLongQuery followQueryBySocket nextBatch nextBatchByPost repeatBatch closeCursor nextBatchOfWorker runSQL parseQuery
		listRunningQueries listSlowQueries clearSlowQueries killQuery getQueryProperties setQueryProperties
		listPipelines getPipeline retryPipelineFaults listPipelineDeliveries tryPipeline askStreamApp
		listDeployments getDeployment callFunction visitFunction tryFunction listFunctionLogs retryFunctionFaults listFunctionDeliveries
		listTransactions getTransaction commitTransaction abortTransaction
		publishMessage publishMessages readMessages nameSubscriptions listSubscriptions setSubscription seekSubscription clearBacklog clearBacklogs
		pullMessages acknowledgeMessages extendLease removeSubscription removeSubscriptions
		listGuests sayInRoom enterRoom publishBySocket consumeBySocket readBySocket
		getMesh followMesh getSelf getTree listEvents getHistory getDigest setAnchor evictLocation leaveFabric`,

	ByHeaderMetadata: `listCollections getCollection getCollectionProperties getCollectionMetadata refreshCollection listKeyValueCollections
		listIndexes getIndex listStreams getStream createFeedTicket refuseKey`,

	ByHeaderCount: `countDocuments countKeyValues`,

	// Operations on one document. Besides reading and writing it, they concern:
	//   - closing an increasing field to later writes (getSeal, sealField);
	//   - where its values came from, and which lost to concurrent writes (getProvenance, getWhy, restoreLost);
	//   - what the collection's constraints would cost a write at this location (getCosts);
	//   - the one location that may write it, if it is strongly consistent (getHome, moveHome; getHomes above counts them for a collection);
	//   - each location's escrow share of its bounded counters (getRights).
	ByKey: `getDocument headDocument replaceDocument updateDocument removeDocument getSeal sealField
		getProvenance getWhy getCosts restoreLost getHome moveHome getRights getValue headValue removeValue
		getVertex updateVertex replaceVertex removeVertex getEdge updateEdge replaceEdge removeEdge`,

	ByBody:        `insertDocument insertDocuments replaceDocuments updateDocuments insertVertex insertEdge`,
	ByPath:        `moveSubject eraseSubject listErasures`, // here a subject is the person whom data is about, as in the GDPR
	ByBatch:       `writeAtomically`,
	ByDeclaration: `beginTransaction runScript`,
	ByQuery:       `runQuery runWorker explainQuery exportQuery`,
	ByParts:       `runBatch startJob`,
}

var regionalByID = indexRegional()

func indexRegional() map[string]Regional {
	out := map[string]Regional{}
	for class, ids := range regionalIDs {
		for id := range strings.FieldsSeq(ids) {
			out[id] = class
		}
	}
	return out
}

func regionalOf(s *Spec) Regional {
	class, listed := regionalByID[s.ID]
	if !listed && !s.Fabric {
		return InParent
	}
	return class
}

// TakesRegion reports whether a request may name a region.
func (r Regional) TakesRegion() bool { return r != Unclassified && r != InParent }
