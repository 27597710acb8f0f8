package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/pipelines"
)

// handlers maps the id of each operation to its handler. Package gateway/openapi has the method, path and description of each id.
var handlers = map[string]func(*request) error{
	// Sign-in, users, API keys, tenants and roles.
	"signIn":        (*request).signIn,
	"listSignIns":   (*request).listSignIns,
	"startSignIn":   (*request).startSignIn,
	"endSignIn":     (*request).endSignIn,
	"signUp":        (*request).signUp,
	"confirmSignUp": (*request).confirmSignUp,
	"listUsers":     (*request).listUsers,
	"createUser":    (*request).createUser,
	"getUser":       (*request).getUser,
	"updateUser":    (*request).updateUser,
	"replaceUser":   (*request).replaceUser,
	"removeUser":    (*request).removeUser,
	"listKeys":      (*request).listKeys,
	"createKey":     (*request).createKey,
	"validateKey":   (*request).validateKey,
	"getKey":        (*request).getKey,
	"removeKey":     (*request).removeKey,
	"listTenants":   (*request).listTenants,
	"createTenant":  (*request).createTenant,
	"getTenant":     (*request).getTenant,
	"updateTenant":  (*request).updateTenant,
	"removeTenant":  (*request).removeTenant,
	"listRoles":     (*request).listRoles,
	"showRole":      (*request).showRole,
	"setRole":       (*request).setRole,
	"removeRole":    (*request).removeRole,

	// Tokens. A ticket is a short-lived signed credential; an issuer is an identity provider whose tokens a fabric trusts.
	"createTicket":      (*request).createTicket,
	"listIssuers":       forEndUsers(endUserRequest.listIssuers),
	"getIssuer":         forEndUsers(endUserRequest.getIssuer),
	"setIssuer":         forEndUsers(endUserRequest.setIssuer),
	"dropIssuer":        forEndUsers(endUserRequest.dropIssuer),
	"listRevocations":   forEndUsers(endUserRequest.listRevocations),
	"revokeTickets":     forEndUsers(endUserRequest.revokeTickets),
	"createAccessToken": (*request).createAccessToken,
	"listAccessTokens":  (*request).listAccessTokens,
	"removeAccessToken": (*request).removeAccessToken,

	// Permissions of users. A level is an access level, such as rw or ro.
	"getUserRoles":             (*request).getAssignedRoles,
	"setUserRoles":             (*request).setAssignedRoles,
	"freeUser":                 (*request).unrestrict, // lifts the restriction of a user to roles
	"listUserFabrics":          (*request).listFabricLevels,
	"getUserFabricLevel":       (*request).getLevel,
	"setUserFabricLevel":       (*request).setLevel,
	"clearUserFabricLevel":     (*request).clearLevel,
	"listUserLevels":           (*request).getLevel,
	"setUserCollectionLevel":   (*request).setLevel,
	"clearUserCollectionLevel": (*request).clearLevel,
	"getUserLevel":             (*request).getLevel,
	"setUserLevel":             (*request).setLevel,
	"clearUserLevel":           (*request).clearLevel,
	"getUserBilling":           (*request).getBilling,
	"setUserBilling":           (*request).setBilling,
	"clearUserBilling":         (*request).clearBilling,
	"getUserAttributes":        (*request).getAttributes,
	"setUserAttributes":        (*request).setAttributes,
	"removeUserAttribute":      (*request).removeAttribute,

	// The same for API keys.
	"getKeyRoles":             (*request).getAssignedRoles,
	"setKeyRoles":             (*request).setAssignedRoles,
	"freeKey":                 (*request).unrestrict,
	"listKeyFabrics":          (*request).listFabricLevels,
	"getKeyFabricLevel":       (*request).getLevel,
	"setKeyFabricLevel":       (*request).setLevel,
	"clearKeyFabricLevel":     (*request).clearLevel,
	"listKeyLevels":           (*request).getLevel,
	"setKeyCollectionLevel":   (*request).setLevel,
	"clearKeyCollectionLevel": (*request).clearLevel,
	"getKeyLevel":             (*request).getLevel,
	"setKeyLevel":             (*request).setLevel,
	"clearKeyLevel":           (*request).clearLevel,
	"getKeyBilling":           (*request).getBilling,
	"setKeyBilling":           (*request).setBilling,
	"clearKeyBilling":         (*request).clearBilling,
	"getKeyAttributes":        (*request).getAttributes,
	"setKeyAttributes":        (*request).setAttributes,
	"removeKeyAttribute":      (*request).removeAttribute,

	// Fabrics and their regions: geo-partitions that only some locations store.
	"listFabrics":           (*request).listFabrics,
	"createFabric":          (*request).createFabric,
	"listFabricsInFull":     (*request).listFabricsInFull,
	"getFabric":             (*request).getFabric,
	"listRegions":           forRegionAdmin(regionAdminRequest.listRegions),
	"getRegion":             forRegionAdmin(regionAdminRequest.getRegion),
	"createRegion":          forRegionAdmin(regionAdminRequest.createRegion),
	"updateRegion":          forRegionAdmin(regionAdminRequest.updateRegion),
	"dropRegion":            forRegionAdmin(regionAdminRequest.dropRegion),
	"moveSubject":           forSubjects(subjectRequest.moveSubject), // moves one person's rows to another region
	"eraseSubject":          forSubjects(subjectRequest.eraseSubject),
	"listErasures":          forSubjects(subjectRequest.listErasures),
	"listDroppedErasures":   forRegionAdmin(regionAdminRequest.listDroppedErasures),
	"setFabricLocations":    (*request).setFabricLocations,
	"getFailover":           (*request).getFailover,
	"setFailover":           (*request).setFailover,
	"getFabricMetadata":     (*request).getFabric,
	"replaceFabricMetadata": (*request).setFabricMetadata,
	"updateFabricMetadata":  (*request).setFabricMetadata,
	"raiseEdition":          (*request).raiseEdition,
	"dropFabric":            (*request).dropFabric,

	// Collections.
	"listCollections":         (*request).listCollections,
	"createCollection":        (*request).createCollection,
	"getCollection":           (*request).getCollection,
	"dropCollection":          (*request).dropCollection,
	"getCollectionProperties": (*request).getCollection,
	"setCollectionProperties": (*request).setCollectionProperties,
	"countDocuments":          (*request).countDocuments,
	"getCollectionFigures":    (*request).getCollectionFigures, // statistics
	"getCollectionMetadata":   (*request).getCollectionMetadata,
	"setCollectionMetadata":   (*request).setCollectionMetadata,
	"listUnplacedRows":        forUnplaced(unplacedRequest.list), // rows of a geo-partitioned collection that are in no region
	"getUnplacedFile":         forUnplaced(unplacedRequest.file),
	"placeUnplacedRows":       forUnplaced(unplacedRequest.place),
	"removeUnplacedRows":      forUnplaced(unplacedRequest.remove),
	"getHomes":                (*request).getHomes, // a home is the one location that may write a document of a strong collection
	"truncateCollection":      (*request).truncateCollection,
	"refreshCollection":       (*request).refreshCollection,
	"renameCollection":        (*request).renameCollection,

	// Documents.
	"insertDocuments":  (*request).insertDocument,
	"insertDocument":   (*request).insertDocument,
	"replaceDocuments": (*request).replaceDocument,
	"readDocuments":    (*request).readDocuments,
	"updateDocuments":  (*request).updateDocument,
	"removeDocuments":  (*request).removeDocument,
	"getDocument":      (*request).getDocument,
	"headDocument":     (*request).getDocument,
	"replaceDocument":  (*request).replaceDocument,
	"updateDocument":   (*request).updateDocument,
	"removeDocument":   (*request).removeDocument,
	"refuseKey":        (*request).refuseKey, // the error for a key with a slash
	"getSeal":          (*request).getSeal,   // a seal freezes a grow-only field, as at the end of an auction
	"sealField":        (*request).sealField,
	"listEdges":        (*request).listEdges,
	"writeAtomically":  (*request).writeAtomically,
	"runQueue":         (*request).runQueue,
	"getProvenance":    (*request).getProvenance,
	"getWhy":           (*request).getWhy, // the writes that produced a document, and those that lost a conflict
	"getCosts":         (*request).getCosts,
	"restoreLost":      (*request).restoreLost, // restores a value that lost a conflict
	"getHome":          (*request).getHome,
	"moveHome":         (*request).moveHome,
	"getRights":        (*request).getRights, // the escrow shares of bounded counters
	"listConflicts":    (*request).listConflicts,

	// Change feeds and live queries.
	"followChanges":         (*request).followChanges,
	"followChangesBySocket": (*request).followChangesBySocket,
	"followQuery":           (*request).followQuery,
	"followLongQuery":       (*request).followQuery,
	"followQueryBySocket":   (*request).followQueryBySocket,
	"createFeedTicket":      (*request).createFeedTicket,

	// Files.
	"putFile":        withFile(fileRequest.put),
	"getUpload":      withFile(fileRequest.offset),
	"getFile":        withFile(fileRequest.get),
	"getPublicFile":  (*request).getPublicFile,
	"headFile":       withFile(fileRequest.get),
	"removeFile":     withFile(fileRequest.remove),
	"createFileLink": withFile(fileRequest.createLink),

	// Key-value collections.
	"listKeyValueCollections":  (*request).listKeyValueCollections,
	"createKeyValueCollection": (*request).createKeyValueCollection,
	"dropKeyValueCollection":   (*request).dropKeyValueCollection,
	"countKeyValues":           (*request).countKeyValues,
	"listKeysOfValues":         (*request).listKeysOfValues,
	"truncateKeyValues":        (*request).truncateKeyValues,
	"setValues":                withBlobs("Content-Type", fileRequest.setBlob, (*request).setValues),
	"getValue":                 withBlobs("Accept", fileRequest.getBlob, (*request).getValue),
	"headValue":                (*request).getValue,
	"removeValue":              (*request).removeValue,
	"getValues":                withBlobs("Accept", fileRequest.getBlobs, (*request).getValues),
	"removeValues":             (*request).removeValues,
	"countKeyValueGroup":       (*request).countKeyValueGroup,
	"listKeyValueGroups":       (*request).listKeyValueGroups,
	"groupKeyValues":           (*request).groupKeyValues,

	// Indexes.
	"listIndexes":       (*request).listIndexes,
	"createIndex":       (*request).createIndex,
	"createIndexOfType": (*request).createIndex,
	"getIndex":          (*request).getIndex,
	"dropIndex":         (*request).dropIndex,

	// Time-series points, import and export.
	"runRedis":         (*request).runRedis,
	"runRedisByPath":   (*request).runRedisByPath,
	"insertPoints":     (*request).insertPoints,
	"importLines":      (*request).importLines,
	"importRows":       (*request).importRows,
	"exportCollection": (*request).exportCollection,
	"exportQuery":      (*request).exportQuery,

	// Queries and cursors.
	"runQuery":           (*request).runQuery,
	"nextBatch":          (*request).nextBatch,
	"nextBatchByPost":    (*request).nextBatch,
	"repeatBatch":        (*request).nextBatch,
	"closeCursor":        (*request).closeCursor,
	"runSQL":             (*request).runSQL,
	"parseQuery":         (*request).parseQuery,
	"runBatchedQuery":    (*request).runBatchedQuery,
	"explainQuery":       (*request).explainQuery,
	"listRunningQueries": (*request).listRunningQueries,
	"listSlowQueries":    (*request).listSlowQueries,
	"clearSlowQueries":   (*request).clearSlowQueries,
	"killQuery":          (*request).killQuery,
	"getQueryProperties": (*request).getQueryProperties,
	"setQueryProperties": (*request).setQueryProperties,
	"listRules":          (*request).listRules,
	"listFunctions":      (*request).listFunctions,
	"listUserFunctions":  (*request).listUserFunctions,
	"createUserFunction": (*request).createUserFunction,
	"dropUserFunction":   (*request).dropUserFunction,

	// Declarative configuration of a fabric.
	"getApplication":   getApplication.serve,
	"pullApplication":  (*request).pullApplication,
	"diffApplication":  diffApplication.serve,
	"applyApplication": applyApplication.serve,

	"listApplicationDeploys": (*request).listApplicationDeploys,
	"listApplicationLogs":    (*request).listApplicationLogs,
	"getApplicationDeploy":   (*request).getApplicationDeploy,

	// Pipelines: stream-processing jobs.
	"listPipelines":          (*request).listPipelines,
	"deployPipeline":         (*request).deployPipeline,
	"movePipeline":           (*request).movePipeline,
	"getPipeline":            (*request).getPipeline,
	"dropPipeline":           (*request).dropPipeline,
	"retryPipelineFaults":    workerRoutes{pipelines.Worker}.retryFaults,
	"listPipelineDeliveries": workerRoutes{pipelines.Worker}.listDeliveries,
	"tryPipeline":            (*request).tryPipeline,
	"listStreamApps":         (*request).listStreamApps, // stream apps are pipelines in the compatible API
	"createStreamApp":        (*request).createStreamApp,
	"checkStreamApp":         (*request).checkStreamApp,
	"listStreamAppSamples":   (*request).listStreamAppSamples,
	"getStreamApp":           (*request).getStreamApp,
	"updateStreamApp":        (*request).updateStreamApp,
	"activateStreamApp":      (*request).activateStreamApp,
	"dropStreamApp":          (*request).dropPipeline,
	"publishToStreamApp":     (*request).publishToStreamApp,
	"askStreamApp":           (*request).askStreamApp, // an ad hoc query of a pipeline's table

	// Serverless functions and secrets.
	"visitFunction":          (*request).callPublicFunction,
	"listSecrets":            (*request).listSecrets,
	"setSecret":              (*request).setSecret,
	"dropSecret":             (*request).dropSecret,
	"listDeployments":        (*request).listDeployments,
	"deployFunction":         (*request).deployFunction,
	"getDeployment":          (*request).getDeployment,
	"dropFunction":           (*request).dropFunction,
	"callFunction":           (*request).callFunction,
	"tryFunction":            (*request).tryFunction,
	"rollBackFunction":       (*request).rollBackFunction,
	"retryFunctionFaults":    workerRoutes{functions.Worker}.retryFaults,
	"listFunctionDeliveries": workerRoutes{functions.Worker}.listDeliveries,
	"listFunctionLogs":       (*request).listFunctionLogs,

	// Saved queries, which the API calls workers.
	"saveWorker":        (*request).saveWorker,
	"listWorkers":       (*request).listWorkers,
	"importWorkers":     (*request).importWorkers,
	"runWorker":         (*request).runWorker,
	"nextBatchOfWorker": (*request).nextBatchOfWorker,
	"getWorker":         (*request).getWorker,
	"updateWorker":      (*request).updateWorker,
	"removeWorker":      (*request).removeWorker,

	// Transactions and batches.
	"beginTransaction":  (*request).beginTransaction,
	"listTransactions":  (*request).listTransactions,
	"runScript":         (*request).runScript,
	"getTransaction":    (*request).getTransaction,
	"commitTransaction": (*request).commitTransaction,
	"abortTransaction":  (*request).abortTransaction,
	"runBatch":          (*request).runBatch,

	// Jobs: requests that run in the background, and whose replies are fetched later.
	"listDoneJobs":      (*request).listDoneJobs,
	"listPendingJobs":   (*request).listPendingJobs,
	"getJob":            (*request).getJob,
	"takeJob":           (*request).takeJob,
	"cancelJob":         (*request).cancelJob,
	"forgetJobs":        (*request).forgetJobs,
	"forgetExpiredJobs": (*request).forgetExpiredJobs,
	"forgetJob":         (*request).forgetJob,
	"useLaterParts":     (*request).comesLater, // the error for features that this version lacks

	// Message streams and subscriptions.
	"createStreamPassword": (*request).createStreamPassword,
	"listStreams":          (*request).listStreams,
	"createStream":         (*request).createStream,
	"getStream":            (*request).getStream,
	"keepStream":           (*request).keepStream, // sets retention and compaction
	"dropStream":           (*request).dropStream,
	"publishMessage":       (*request).publishMessage,
	"publishMessages":      (*request).publishMessages,
	"readMessages":         (*request).readMessages,
	"nameSubscriptions":    (*request).nameSubscriptions, // lists only the names
	"listSubscriptions":    (*request).listSubscriptions,
	"setSubscription":      (*request).setSubscription,
	"removeSubscription":   (*request).removeSubscription,
	"seekSubscription":     (*request).seekSubscription,
	"clearBacklog":         (*request).clearBacklog,
	"getStreamsTTL":        (*request).getStreamsTTL,
	"setStreamsTTL":        (*request).setStreamsTTL,
	"clearBacklogs":        (*request).clearBacklogs,
	"removeSubscriptions":  (*request).removeSubscriptions,
	"pullMessages":         (*request).pullMessages,
	"acknowledgeMessages":  (*request).acknowledgeMessages,
	"extendLease":          (*request).extendLease,
	"listGuests":           (*request).listGuests, // the clients in a room (a presence channel)
	"sayInRoom":            (*request).sayInRoom,
	"enterRoom":            (*request).enterRoom,
	"publishBySocket":      (*request).publishBySocket,
	"consumeBySocket":      (*request).consumeBySocket,
	"readBySocket":         (*request).readBySocket,

	// Pages for browsers. A site here is a fabric's static files.
	"showPage":  (*request).showPage,
	"visitSite": func(q *request) error { return q.server.sites.serveFile(q) },
	"getSite":   func(q *request) error { return q.server.sites.list(q) },
	"putSite":   func(q *request) error { return q.server.sites.put(q) },
	"dropSite":  func(q *request) error { return q.server.sites.drop(q) },

	"getSubjectLimits": func(q *request) error { return q.server.subjects.get(q) }, // the rate limits of end users
	"setSubjectLimits": func(q *request) error { return q.server.subjects.put(q) },
	"startJob":         (*request).startJob,

	// Search views and analyzers.
	"listViews":           (*request).listViews,
	"createView":          (*request).createView,
	"getView":             (*request).getView,
	"getViewProperties":   (*request).getViewProperties,
	"replaceView":         (*request).replaceView,
	"updateView":          (*request).updateView,
	"renameView":          (*request).renameView,
	"dropView":            (*request).dropView,
	"setCollectionSearch": (*request).setCollectionSearch,
	"queryCollectionView": (*request).queryCollectionView,
	"listAnalyzers":       (*request).listAnalyzers,
	"createAnalyzer":      (*request).createAnalyzer,
	"getAnalyzer":         (*request).getAnalyzer,
	"dropAnalyzer":        (*request).dropAnalyzer,

	// Graphs.
	"listGraphs":             (*request).listGraphs,
	"createGraph":            (*request).createGraph,
	"getGraph":               (*request).getGraph,
	"dropGraph":              (*request).dropGraph,
	"listVertexCollections":  (*request).listVertexCollections,
	"addVertexCollection":    (*request).addVertexCollection,
	"removeVertexCollection": (*request).removeVertexCollection,
	"listEdgeCollections":    (*request).listEdgeCollections,
	"addEdgeDefinition":      (*request).addEdgeDefinition,
	"replaceEdgeDefinition":  (*request).replaceEdgeDefinition,
	"removeEdgeDefinition":   (*request).removeEdgeDefinition,
	"insertVertex":           (*request).insertElement,
	"getVertex":              (*request).getElement,
	"updateVertex":           (*request).updateElement,
	"replaceVertex":          (*request).replaceElement,
	"removeVertex":           (*request).removeElement,
	"insertEdge":             (*request).insertElement,
	"getEdge":                (*request).getElement,
	"updateEdge":             (*request).updateElement,
	"replaceEdge":            (*request).replaceElement,
	"removeEdge":             (*request).removeElement,

	// Cluster administration. The mesh is the locations of a fabric and the network links between them.
	"getMesh":              (*request).getMesh,
	"followMesh":           (*request).followMesh,
	"getSelf":              (*request).getSelf,
	"listEvents":           (*request).listEvents,
	"getTree":              (*request).getTree, // the paths by which one location's writes replicate
	"getHistory":           (*request).getHistory,
	"getUsage":             (*request).getUsage,
	"listPlans":            (*request).listPlans, // a plan is a named set of limits for tenants
	"setPlan":              (*request).setPlan,
	"removePlan":           (*request).removePlan,
	"getDigest":            (*request).getDigest, // a fingerprint of the fabric's data
	"setLink":              (*request).setLink,   // injects network faults in development mode
	"healLinks":            (*request).healLinks,
	"setAnchor":            (*request).setAnchor, // the anchor is a fabric's membership coordinator
	"evictLocation":        (*request).evictLocation,
	"listVoters":           (*request).listVoters,
	"setVoters":            (*request).setVoters,
	"evictFromPlanet":      (*request).evictFromPlanet, // evicts a location from all fabrics
	"leaveFabric":          (*request).leaveFabric,
	"getNearest":           (*request).getNearest,
	"listDatacenters":      (*request).listDatacenters,
	"getLocalDatacenter":   (*request).getLocalDatacenter,
	"getDatacenter":        (*request).getDatacenter,
	"getTenantDatacenters": (*request).getTenantDatacenters,
	"setSpotDatacenter":    (*request).setSpotDatacenter, // always fails; exists for clients of another service

	// Audit log, limits, status and health.
	"listAudit":       (*request).listAudit,
	"listLimits":      (*request).listLimits,
	"getVersion":      (*request).getVersion,
	"getEngine":       (*request).getEngine,
	"getStatus":       (*request).getStatus,
	"getAvailability": (*request).getAvailability,
	"getRole":         (*request).getRole, // the server's role, not a user's
	"getTime":         (*request).getTime,
	"getLive":         (*request).getLive,
	"getReady":        (*request).getReady,
	"getMetrics":      (*request).getMetrics,

	// The servers that make up this location, and backups.
	"listMachines":  machineRoute{status: http.StatusOK}.list,
	"addMachine":    machineRoute{"addMachine", Machines.Add, http.StatusOK}.apply,
	"drainMachine":  machineRoute{"drainMachine", Machines.Drain, http.StatusAccepted}.apply,
	"removeMachine": machineRoute{"removeMachine", Machines.Remove, http.StatusOK}.apply,
	"moveFabric":    machineRoute{operation: "moveFabric", status: http.StatusOK}.move,
	"listSets":      listSets,
	"moveToSet":     withSets(moveToSet),
	"cancelSetMove": withSets(cancelSetMove),
	"planSetMoves":  planSetMoves,
	"drainSet":      withSets(drainSet),
	"undrainSet":    withSets(undrainSet),
	"removeSet":     withSets(removeSet),
	"backUp":        (*request).backUp,
}
