package api

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/scope/call"
)

// Gob matches fields by name, so the samples have the names and types of version 1.
func TestCallsToRegionsOfVersion1(t *testing.T) {
	t.Parallel()
	type identity struct {
		Tenant, User, KeyID, Scope, Origin, Subject string
		Home, Less, Monitor                         bool
	}
	type caller struct {
		Identity                               identity
		Session, Consistency, Idempotency, Via string
		Unrestricted, InFunction               bool
	}
	type page struct {
		Offset, Limit int
		Descending    bool
		After, Group  string
	}
	type export struct {
		Collection string
		Page       page
	}
	type request struct {
		Name    string
		Caller  caller
		Copies  int
		Request export
	}
	type replySearch struct {
		Caller  caller
		Request string
	}
	type stamp struct{ Time, Origin uint64 }
	type row struct {
		Collection, Key string
		Stamp           stamp
		Hash            uint32
		Text            []byte
	}
	type chunk struct {
		Rows []row
		Last bool
	}
	sent := caller{identity{"t", "u", "k", "s", "o", "d", true, true, true}, "token", "session", "key", "fra", true, true}
	read := call.Caller{
		Identity: access.Identity{Tenant: "t", User: "u", KeyID: "k", Scope: "s", Origin: "o", Subject: "d", Home: true, Less: true, Monitor: true},
		Session:  "token", Consistency: "session", Idempotency: "key", Via: "fra", Unrestricted: true, InFunction: true,
	}
	for _, c := range []struct {
		name, wantName string
		sample, want   any
	}{
		{awaitSessionCall.Method, "await-session", sent, read},
		{string(hasReplyCall), "has-reply.1", replySearch{sent, "reply 0a"}, regionRequest[string]{Caller: read, Request: "reply 0a"}},
		{
			string(exportFeed), "export-rows/1", request{"export-rows/1", sent, 2, export{"points", page{1, 2, true, "a", "g"}}},
			regionRequest[exportRequest]{"export-rows/1", read, 2, exportRequest{"points", Page{Offset: 1, Limit: 2, Descending: true, After: "a", Group: "g"}}},
		},
		{
			string(exportFeed), "export-rows/1", chunk{[]row{{"points", "eu:a", stamp{3, 4}, 5, []byte("{}")}}, true},
			exportChunk{[]Document{{Collection: "points", Key: "eu:a", Stamp: clock.Stamp{Time: 3, Origin: 4}, Hash: 5, Text: []byte("{}")}}, true},
		},
	} {
		got := reflect.New(reflect.TypeOf(c.want))
		message, err := regionfeed.Encode(c.sample)
		if err == nil {
			err = regionfeed.Decode(message, got.Interface())
		}
		if err != nil || c.name != c.wantName || !reflect.DeepEqual(got.Elem().Interface(), c.want) {
			t.Errorf("%s: read %+v, %v; want %s with %+v", c.name, got.Elem(), err, c.wantName, c.want)
		}
	}
}

func TestJSONCallsOfVersion1(t *testing.T) {
	t.Parallel()
	for sample, request := range map[string]any{
		`{"Collection":"e","IDs":["v/a"],"Session":"s"}`:        edgeProbe{Collection: "e", IDs: []string{"v/a"}, Session: "s"},
		`{"Collection":"e","Prefix":"v/eu:","Token":"0a"}`:      edgeProbe{Collection: "e", Prefix: "v/eu:", Token: "0a"},
		`{"Names":["n"],"Session":"s","Consistency":"session"}`: viewWait{[]string{"n"}, "s", "session"},
	} {
		if got, err := json.Marshal(request); err != nil || string(got) != sample {
			t.Errorf("%s, %v; want %s", got, err, sample)
		}
	}
}
