package operation

import (
	"slices"
	"strings"
)

// variants maps an operation to those that do the same through another route
// or protocol, or in bulk.
var variants = map[string]string{
	"exportCollection":   "exportQuery",
	"runQuery":           "exportQuery followQuery runBatchedQuery queryCollectionView",
	"nextBatch":          "nextBatchByPost repeatBatch",
	"followQuery":        "followLongQuery followQueryBySocket",
	"followLongQuery":    "followQuery",
	"followChanges":      "followChangesBySocket",
	"getDocument":        "headDocument readDocuments getVertex getEdge getValue getFile",
	"getFile":            "headFile createFileLink",
	"putFile":            "getUpload",
	"getValue":           "headValue getValues",
	"insertDocument":     "insertDocuments insertVertex insertEdge",
	"insertDocuments":    "insertDocument",
	"replaceDocument":    "replaceDocuments replaceVertex replaceEdge",
	"updateDocument":     "updateDocuments updateVertex updateEdge putFile removeFile",
	"removeDocument":     "removeDocuments removeVertex removeEdge removeValue",
	"removeValue":        "removeValues",
	"countDocuments":     "countKeyValues",
	"countKeyValues":     "countKeyValueGroup",
	"getValues":          "listKeyValueGroups",
	"setValues":          "groupKeyValues",
	"runRedis":           "runRedisByPath",
	"runRedisByPath":     "runRedis",
	"importLines":        "importRows",
	"importRows":         "importLines",
	"createCollection":   "createKeyValueCollection",
	"dropCollection":     "dropKeyValueCollection",
	"truncateCollection": "truncateKeyValues",
	"createIndex":        "createIndexOfType createView replaceView",
	"createIndexOfType":  "createIndex",
	"createView":         "setCollectionSearch",
	"replaceView":        "updateView",
	"updateView":         "replaceView setCollectionSearch",
	"dropView":           "setCollectionSearch",
	"getView":            "getViewProperties",
	"publishMessage":     "publishMessages",
	"publishMessages":    "publishBySocket publishToStreamApp",
	"keepStream":         "setStreamsTTL",
	"readMessages":       "readBySocket",
	"pullMessages":       "consumeBySocket",
	"clearBacklog":       "clearBacklogs",
	"removeSubscription": "removeSubscriptions",
	"saveWorker":         "importWorkers",
	"deployPipeline":     "createStreamApp updateStreamApp",
	"dropPipeline":       "dropStreamApp",
	"getPipeline":        "getStreamApp",
	"listPipelines":      "listStreamApps",
	"listFabrics":        "listFabricsInFull",
	"updateUser":         "replaceUser",
	"createKey":          "createAccessToken",
	"setUserLevel":       "setUserCollectionLevel",
	"setKeyLevel":        "setKeyCollectionLevel",
	"clearUserLevel":     "clearUserCollectionLevel",
	"clearKeyLevel":      "clearKeyCollectionLevel",
}

// Denials maps each operation to the operations that a role blocks by denying it: itself and, transitively, its variants. The
// list is empty for a public operation.
func Denials() map[string][]string {
	out := map[string][]string{}
	for _, o := range All() {
		var list []string
		if o.Right != Public {
			list = []string{o.ID}
		}
		for i := 0; i < len(list); i++ {
			for other := range strings.FieldsSeq(variants[list[i]]) {
				if !slices.Contains(list, other) {
					list = append(list, other)
				}
			}
		}
		out[o.ID] = list
	}
	return out
}
