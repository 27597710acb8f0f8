package kafka

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/internal/env"
)

// mockRegistry returns a client of a registry that always gives the same reply, and the number of its requests.
func mockRegistry(t *testing.T, status int, body string) (*registry, *atomic.Int32) {
	var calls atomic.Int32
	return registryOf(t, func(w http.ResponseWriter, _ *http.Request) {
		calls.Add(1)
		w.Header().Set("Location", "/other")
		w.WriteHeader(status)
		_, _ = fmt.Fprint(w, body)
	}), &calls
}

func registryOf(t *testing.T, handler http.HandlerFunc) *registry {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	r, err := newRegistry(&Config{Kafka: &pipeline.Kafka{Registry: pipeline.SchemaRegistry{URL: server.URL, SkipUnknown: true}}, Clock: stoppedClock{},
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return env.Real().Net.Dial(ctx, "tcp", address)
		}})
	check(t, err)
	return r
}

func entryWithSchema(r *registry, id byte) *entry {
	return &entry{Record: Record{Value: []byte{0, 0, 0, 0, id, 2}, registry: r}}
}

func TestOnlyLastingProblemsOfSchemasAreFaults(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		status      int
		body, fault string // without a fault, the record waits
	}{
		{503, "", ""}, {401, "", ""}, {307, "", ""}, {404, `{"error_code":404}`, ""}, {200, "<html>", ""}, {200, "{}", ""},
		{404, `{"error_code":40403}`, "does not have it"},
		{200, `{"schemaType":"PROTOBUF","schema":"x"}`, "Avro or JSON"},
		{200, `{"schema":"\"colour\""}`, "not valid Avro"},
		{200, `{"schema":"` + strings.Repeat(" ", maxSchemaBytes) + `"}`, "smaller"},
	} {
		r, calls := mockRegistry(t, c.status, c.body)
		e := entryWithSchema(r, 1)
		err := r.load(t.Context(), e)
		_, waits := r.missingSchema(e)
		requests := int32(1)
		if strings.Contains(c.body, "40403") { // with and without the subject
			requests = 2
		}
		if _, fault := e.Payload(); waits != (c.fault == "") || waits != (err != nil) || !strings.Contains(fmt.Sprint(fault), c.fault) || calls.Load() != requests {
			t.Errorf("%d %.40s: the error is %v and the fault %v, after %d requests", c.status, c.body, err, fault, calls.Load())
		}
	}
}

func TestRegistryAddressGuard(t *testing.T) {
	t.Parallel()
	r, calls := mockRegistry(t, 200, "")
	r.cfg.Dial = requests.NewSender(nil, nil, env.Real()).Dial
	if err := r.load(t.Context(), entryWithSchema(r, 1)); !strings.Contains(fmt.Sprint(err), "functions.networks") || calls.Load() > 0 {
		t.Errorf("got %v after %d requests", err, calls.Load())
	}
}

func TestSchemaCacheIsBounded(t *testing.T) {
	t.Parallel()
	r, _ := mockRegistry(t, 200, `{"schema":"\"int\"`+strings.Repeat(" ", maxCachedBytes/8)+`"}`)
	for id := range byte(10) {
		check(t, r.load(t.Context(), entryWithSchema(r, id)))
	}
	if len(r.schemas) != 7 || r.schemas[schemaKey{id: 9}] == nil {
		t.Errorf("the cache has %v, want the last schema and 6 others", r.schemas)
	}
}

func TestMissingReferenceIsAnUnknownSchema(t *testing.T) {
	t.Parallel()
	for _, code := range []int{40401, 40402} {
		// One body serves as the error for the subject, as the schema, and as the error for its reference.
		r, calls := mockRegistry(t, 200, fmt.Sprintf(`{"schema":"x","references":[{"subject":"a","version":1}],"error_code":%d}`, code))
		e := entryWithSchema(r, 1)
		check(t, r.load(t.Context(), e))
		if _, fault := e.Payload(); !strings.Contains(fmt.Sprint(fault), "does not have it") || calls.Load() != 3 {
			t.Errorf("%d: the fault is %v, after %d requests", code, fault, calls.Load())
		}
	}
}

func TestSchemaIsFoundInTheContextOfItsTopic(t *testing.T) {
	t.Parallel()
	record := func(field string) string {
		return fmt.Sprintf(`{"schema":%q}`, `{"type":"record","name":"r","fields":[{"name":"`+field+`","type":"int"}]}`)
	}
	replies := map[string]string{
		"/schemas/ids/1":                       record("default"),
		"/schemas/ids/1?subject=linked-value":  record("linked"),
		"/schemas/ids/1?subject=nesting-value": `{"subject":":.far:nesting-value","schema":"[\"null\",\"r\"]","references":[{"subject":"r","version":1}]}`,

		"/subjects/:.far:r/versions/1?deleted=true": record("nesting"),
	}
	r := registryOf(t, func(w http.ResponseWriter, q *http.Request) {
		if replies[q.RequestURI] == "" {
			http.Error(w, `{"error_code":40403}`, http.StatusNotFound)
			return
		}
		_, _ = fmt.Fprint(w, replies[q.RequestURI])
	})
	for _, topic := range []string{"linked", "default", "nesting"} {
		e := entryWithSchema(r, 1)
		if e.Topic = topic; topic == "nesting" {
			e.Value = append(e.Value, 2) // follows the branch of the union
		}
		check(t, r.load(t.Context(), e))
		if got, err := e.Payload(); string(got) != `{"`+topic+`":1}` {
			t.Errorf("the topic %s gives %s, %v", topic, got, err)
		}
	}
}
