package http

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/gateway/openapi"
)

// These operations need no more than the right to read, and return no documents, messages or code. TestMatrix covers what they say.
const operationsWithoutData = `listCollections getCollection getCollectionProperties getCollectionFigures getCollectionMetadata getHomes refreshCollection refuseKey
	getSeal getCosts getHome getRights listConflicts createFeedTicket listKeyValueCollections groupKeyValues listIndexes getIndex closeCursor runSQL parseQuery explainQuery
	getQueryProperties listRules listFunctions listUserFunctions listFunctionLogs checkStreamApp listStreamAppSamples
	beginTransaction listTransactions getTransaction commitTransaction abortTransaction listGraphs getGraph listVertexCollections listEdgeCollections
	listStreams getStream nameSubscriptions listSubscriptions setSubscription seekSubscription clearBacklog clearBacklogs acknowledgeMessages extendLease
	removeSubscription removeSubscriptions listGuests enterRoom`

// These verbs of api.Streams return no messages.
const verbsWithoutData = `Create Declared Exists MayPublish PublishAll Subscribe Subscriptions Subscription Unsubscribe`

// The database fills these streams too, but not with copies of anything.
const streamsWithoutCopies = `-schedule`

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
	for _, p := range readPaths() {
		if known = append(known, p.operation); p.operation == "MQTT" {
			known = append(known, p.variant)
		}
	}
	for _, o := range openapi.All() {
		reads := o.Right == openapi.Read || o.Right == openapi.Run || o.Right == openapi.Known
		if o.Data && reads && !slices.Contains(known, o.ID) {
			t.Errorf("the operation %s is missing: add it to readPaths, or to operationsWithoutData", o.ID)
		}
	}
	for _, name := range sourceMatches(t, `(?:streams|StreamsOf\([\w.]+\))\.([A-Z]\w*)\(`, "gateway/mqtt") {
		if _, verb := reflect.TypeFor[api.Streams]().MethodByName(name); verb && !slices.Contains(known, name) {
			t.Errorf("MQTT calls Streams.%s, which is missing: add it to readPaths, or to verbsWithoutData", name)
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
	endings := sourceMatches(t, `[=+] *"([-:][A-Za-z]{3,})"`, "api", "rows", "compute/*")
	for _, pattern := range append(endings, sourceMatches(t, `\b[a-z]+Stream += "([^"]+)"`, "api")...) {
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
