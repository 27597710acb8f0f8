package openapi

import (
	"slices"
	"strings"
)

// otherForms lists for an operation those that do the same through another route or protocol, or for many at once.
var otherForms = map[string]string{
	"exportCollection":   "exportQuery",
	"runQuery":           "exportQuery followQuery",
	"nextBatch":          "nextBatchByPost repeatBatch",
	"followQuery":        "followLongQuery followQueryBySocket",
	"followLongQuery":    "followQuery",
	"followChanges":      "followChangesBySocket",
	"getDocument":        "headDocument readDocuments getVertex getEdge getValue",
	"getValue":           "headValue getValues",
	"insertDocument":     "insertDocuments insertVertex insertEdge",
	"insertDocuments":    "insertDocument",
	"replaceDocument":    "replaceDocuments replaceVertex replaceEdge",
	"updateDocument":     "updateDocuments updateVertex updateEdge",
	"removeDocument":     "removeDocuments removeVertex removeEdge removeValue",
	"removeValue":        "removeValues",
	"countDocuments":     "countKeyValues",
	"importLines":        "importRows",
	"importRows":         "importLines",
	"createCollection":   "createKeyValueCollection",
	"dropCollection":     "dropKeyValueCollection",
	"truncateCollection": "truncateKeyValues",
	"createIndex":        "createIndexOfType",
	"createIndexOfType":  "createIndex",
	"publishMessage":     "publishMessages",
	"publishMessages":    "publishBySocket",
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

// Denials has for each operation what a role denies by naming it: the operation and its other forms. The list is empty for an
// operation that needs no credential.
func Denials() map[string][]string {
	out := map[string][]string{}
	for _, o := range All() {
		var list []string
		if o.Right != Open {
			list = []string{o.ID}
		}
		for i := 0; i < len(list); i++ {
			for other := range strings.FieldsSeq(otherForms[list[i]]) {
				if !slices.Contains(list, other) {
					list = append(list, other)
				}
			}
		}
		out[o.ID] = list
	}
	return out
}
