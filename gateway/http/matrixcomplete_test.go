package http_test

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/gateway/openapi"
)

// The tests of this file fail if the read-authorization matrix (matrixreads_test.go) misses a read path, a derived stream or a
// kind of restriction. The following operations are exempt: they need at most read access, and return no documents, messages or
// code. TestMatrix covers their replies.
const operationsWithoutData = `listCollections getCollection getCollectionProperties getCollectionFigures getCollectionMetadata getHomes refreshCollection refuseKey
	getSeal getCosts getHome getRights listConflicts createFeedTicket listKeyValueCollections countKeyValueGroup listIndexes getIndex closeCursor runSQL parseQuery explainQuery runBatchedQuery
	getQueryProperties listRules listFunctions listUserFunctions listFunctionLogs listFunctionDeliveries listPipelineDeliveries checkStreamApp listStreamAppSamples
	beginTransaction listTransactions getTransaction commitTransaction abortTransaction listGraphs getGraph listVertexCollections listEdgeCollections
	listStreams getStream getStreamsTTL nameSubscriptions listSubscriptions setSubscription seekSubscription clearBacklog clearBacklogs acknowledgeMessages extendLease
	removeSubscription removeSubscriptions listGuests enterRoom listViews getView getViewProperties listAnalyzers getAnalyzer runQueue`

// These methods of api.Streams and api.Consumers return no messages.
const verbsWithoutData = `CanPublishAll CheckDestination CheckTopicScope Create Declare Exists MayConsume MayKeep MayPublish MayRead MayReadInRegions PublishAll RegionsOfKeys RegisterFilterHolder Subscribe Subscriptions Subscription Unsubscribe`

// The database also fills these streams, but not with copies of other data. The last three suffixes belong to documents and to
// the subjects of a schema registry, not to streams.
const streamsWithoutCopies = `-schedule mqtt :expired :map :unacknowledged -value`

// sourceMatches returns the first group of each match in the Go files of some folders, tests left out.
func sourceMatches(t *testing.T, pattern string, folders ...string) (found []string) {
	t.Helper()
	for _, folder := range folders {
		files, _ := filepath.Glob(filepath.Join("..", "..", folder, "*.go"))
		for _, file := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, match := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
				found = append(found, string(match[1]))
			}
		}
	}
	if len(found) == 0 {
		t.Fatalf("nothing in %s matches %s", folders, pattern)
	}
	slices.Sort(found)
	return slices.Compact(found)
}

func TestReadMatrixHasEveryPath(t *testing.T) {
	t.Parallel()
	known := slices.Concat(strings.Fields(operationsWithoutData), strings.Fields(verbsWithoutData))
	known = append(known, "Pull") // reads a global subscription, after Consume has checked the permissions
	for _, p := range readPaths() {
		if known = append(known, p.operation); p.operation == "MQTT" {
			known = append(known, p.variant)
		}
	}
	for _, o := range openapi.All() {
		reads := o.Right == operation.Read || o.Right == operation.Run || o.Right == operation.Authenticated
		if o.Data && reads && !slices.Contains(known, o.ID) {
			t.Errorf("the operation %s is missing: add it to readPaths, or to operationsWithoutData", o.ID)
		}
	}
	for _, name := range sourceMatches(t, `(?:streams|consumers|(?:Streams|Consumers)Of\([\w.]+\))\.([A-Z]\w*)\(`, "gateway/mqtt", "api/mqttstore") {
		_, ofStreams := reflect.TypeFor[api.Streams]().MethodByName(name)
		_, ofConsumers := reflect.TypeFor[api.Consumers]().MethodByName(name)
		if (ofStreams || ofConsumers) && !slices.Contains(known, name) {
			t.Errorf("MQTT calls the verb %s, which is missing: add it to readPaths, or to verbsWithoutData", name)
		}
	}
}

// The names of derived streams are made of constants in the source: an ending such as "-faults", or a whole name.
func TestReadMatrixHasEveryDerivedStream(t *testing.T) {
	t.Parallel()
	known := strings.Fields(streamsWithoutCopies)
	for _, s := range derivedStreams() {
		known = append(known, s.pattern)
	}
	for _, p := range readPaths() {
		known = append(known, p.variant) // retained messages are a collection
	}
	endings := sourceMatches(t, `[=+] *"([-:][A-Za-z]{3,})"`, "api", "rows", "compute/*", "stream", "stream/*")
	for _, pattern := range append(endings, sourceMatches(t, `\b\w+Stream += "([^"]+)"`, "api", "compute/*", "stream")...) {
		if !slices.Contains(known, pattern) {
			t.Errorf("streams named with %q are missing: add one to derivedStreams, or the name to streamsWithoutCopies", pattern)
		}
	}
}

func TestReadMatrixHasEveryRestriction(t *testing.T) {
	t.Parallel()
	for _, member := range knownRoleMembers(t) {
		if !slices.ContainsFunc(restrictions(), func(r restriction) bool { return r.member == member }) {
			t.Errorf("the member %s of a role is missing: add a role with it to restrictions", member)
		}
	}
}
