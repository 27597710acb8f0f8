package http_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coder/websocket"
	"github.com/mochi-mqtt/server/v2/packets"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/selvedge-db/selvedge/gateway/mqtt"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// readPath is one way to get stored data out of a location. The tests in matrixreads_test.go try each path with callers whose
// permissions are restricted, and search the reply for canaries: marker words in the data that those callers must not see. For
// example, a caller who may read only its own rows may see the document a1, but not rowsecret1.
type readPath struct {
	operation, variant string // the id of an operation, or "MQTT" and a method of api.Streams or api.Consumers
	perStream          bool   // it is run for every derivedStream, a stream that the database fills with copies of other data
	filtersRows        bool   // a restricted caller gets its own rows instead of a refusal
	read               readFunc
}

type readFunc func(m *readMatrix, p *matrixCaller, s derivedStream) httpExchange

const (
	allOrders         = `{"query":"FOR o IN orders RETURN o"`
	matrixReadTimeout = 30 * time.Second
)

func readPaths() []readPath {
	live := "/live?query=" + url.QueryEscape("FOR o IN orders RETURN o")
	paths := []readPath{
		{operation: "getDocument", filtersRows: true, read: viaKeyLookup("/document/orders/")},
		{operation: "getDocument", variant: "strong", filtersRows: true, read: viaKeyLookup("/document/bank/")},
		{operation: "getVertex", filtersRows: true, read: viaKeyLookup("/graph/roads/vertex/orders/")},
		{operation: "getEdge", filtersRows: true, read: viaKeyLookup("/graph/roads/edge/links/")},
		{operation: "getValue", filtersRows: true, read: viaKeyLookup("/kv/pairs/value/")},
		{operation: "runRedis", read: viaRequest("POST", "/redis/cache", `["GET","k"]`)},
		{operation: "runRedisByPath", read: viaRequest("GET", "/redis/cache/GET/k", "")},
		{operation: "getProvenance", read: viaKeyLookup("/provenance/orders/")},
		{operation: "getWhy", read: viaKeyLookup("/why/orders/")},
		{operation: "headDocument", read: viaHead("/document/orders/rowsecret1")},
		{operation: "getFile", read: viaRequest("GET", "/files/bank/rowsecret1/photo", "")},
		{operation: "headFile", read: viaHead("/files/bank/rowsecret1/photo")},
		{operation: "createFileLink", read: viaFileLink},
		{operation: "headValue", read: viaHead("/kv/pairs/value/rowsecret1")},
		{operation: "countDocuments", read: viaCount("/collection/orders/count")},
		{operation: "countKeyValues", read: viaCount("/kv/pairs/count")},
		{operation: "readDocuments", filtersRows: true, read: viaRequest("PUT", "/document/orders?onlyget=true", `["a1","rowsecret1"]`)},
		{operation: "listEdges", filtersRows: true, read: viaRequest("GET", "/edges/links?vertex=orders/b1", "")},
		{operation: "listKeysOfValues", read: viaRequest("GET", "/kv/pairs/keys", "")},
		{operation: "listKeyValueGroups", read: viaRequest("GET", "/kv/pairs/groups", "")},
		{operation: "getValues", filtersRows: true, read: viaRequest("POST", "/kv/pairs/values", `["a1","rowsecret1"]`)},
		{operation: "exportCollection", filtersRows: true, read: viaRequest("GET", "/export/orders", "")},
		{operation: "exportCollection", variant: "CSV", filtersRows: true, read: viaRequest("GET", "/export/orders?format=csv", "")},
		{operation: "queryCollectionView", filtersRows: true, read: viaRequest("POST", "/search", `{"collection":"orders","search":"RETURN doc"}`)},
		{operation: "exportQuery", filtersRows: true, read: viaRequest("POST", "/export", allOrders+"}")},
		{operation: "runQuery", variant: "series", read: viaRequest("POST", "/cursor", `{"query":"FOR p IN points RETURN p"}`)},
		{operation: "runQuery", variant: "-retained", read: viaRequest("POST", "/cursor", `{"query":"FOR r IN @@c RETURN r","bindVars":{"@c":"news-retained"}}`)},
		{operation: "runQuery", variant: "transaction", filtersRows: true, read: viaTransaction},
		{operation: "nextBatch", read: viaSecondBatch("PUT", "/cursor/ID")},
		{operation: "nextBatchByPost", read: viaSecondBatch("POST", "/cursor/ID")},
		{operation: "repeatBatch", read: viaSecondBatch("POST", "/cursor/ID/2")},
		{operation: "nextBatchOfWorker", read: viaSecondBatch("PUT", "/restql/fetch/ID")},
		{operation: "runWorker", filtersRows: true, read: viaRequest("POST", "/restql/execute/report", `{}`)},
		{operation: "runScript", filtersRows: true, read: viaRequest("POST", "/transaction", `{"collections":{"read":["orders"]},"action":"() => require('@arangodb').db._query('FOR o IN orders RETURN o').toArray()"}`)},
		{operation: "callFunction", read: viaFunction},
		{operation: "askStreamApp", read: viaPipelineTable},
		{operation: "getWorker", read: viaRequest("GET", "/restql/saved", "")},
		{operation: "getDocument", variant: "a saved query", read: viaRequest("GET", "/document/_restql/saved", "")},
		{operation: "exportCollection", variant: "saved queries", read: viaRequest("GET", "/export/_restql", "")},
		{operation: "runQuery", variant: "saved queries", read: viaRequest("POST", "/cursor", `{"query":"FOR w IN _restql RETURN w"}`)},
		{operation: "getDeployment", read: viaRequest("GET", "/functions/quoted", "")},
		{operation: "getPipeline", read: viaRequest("GET", "/pipelines/send", "")},
		{operation: "getStreamApp", read: viaRequest("GET", "/streamapps/send", "")},
		{operation: "listWorkers", read: viaRequest("GET", "/restql/user", "")},
		{operation: "listPipelines", read: viaRequest("GET", "/pipelines", "")},
		{operation: "listStreamApps", read: viaRequest("GET", "/streamapps", "")},
		{operation: "listDeployments", read: viaRequest("GET", "/functions", "")},
		{operation: "runBatch", filtersRows: true, read: viaWrappedExport((*matrix).sendInBatch)},
		{operation: "takeJob", filtersRows: true, read: viaWrappedExport((*matrix).sendAsJob)},
		{operation: "followChanges", filtersRows: true, read: viaEventStream("GET", "/changes?since=start", "", `last"`)},
		{operation: "followQuery", filtersRows: true, read: viaEventStream("GET", live, "", "]")},
		{operation: "followLongQuery", filtersRows: true, read: viaEventStream("POST", "/live", allOrders+"}", "]")},
		{operation: "followChangesBySocket", filtersRows: true, read: viaWebSocket("/_fabric/_system/_ws/changes?since=start", `last"`)},
		{operation: "followQueryBySocket", filtersRows: true, read: viaWebSocket("/_fabric/_system/_ws"+live, "]")},
		{operation: "readBySocket", variant: "a collection", read: viaCollectionStream},
		{operation: "exportCollection", variant: "a stream", read: viaRequest("GET", "/export/news", "")},
		{operation: "readMessages", perStream: true, filtersRows: true, read: viaRequest("GET", "/streams/STREAM/messages?after=earliest", "")},
		{operation: "pullMessages", perStream: true, filtersRows: true, read: viaPull},
		{operation: "readBySocket", perStream: true, filtersRows: true, read: viaWebSocket("/_ws/ws/v2/reader/persistent/demo/c8global._system/STREAM?messageId=earliest", "secret")},
		{operation: "consumeBySocket", perStream: true, filtersRows: true, read: viaWebSocket("/_ws/ws/v2/consumer/persistent/demo/c8global._system/STREAM/socket-CALLER?subscriptionInitialPosition=earliest", "secret")},
		{operation: "MQTT", variant: "Read", perStream: true, filtersRows: true, read: viaMQTT("STREAM/#")},
		{operation: "MQTT", variant: "Consume", perStream: true, read: viaMQTT("$share/CALLER/STREAM/#")},
		{operation: "MQTT", variant: "Retained", filtersRows: true, read: viaMQTT("news/#")},
	}
	for variant, query := range map[string]string{
		"scan": "FOR o IN orders RETURN o", "index": "FOR o IN orders FILTER o.sum == 1 RETURN o", "covering index": "FOR o IN orders FILTER o.owner > '' RETURN [o._key, o.owner]",
		"DOCUMENT": "RETURN DOCUMENT(['orders/a1', 'orders/rowsecret1'])", "traversal": "FOR v, e IN 1 ANY 'orders/b1' links RETURN e",
		"search": "FOR o IN everything SEARCH o.sum == 1 RETURN o", "vectors": "RETURN SIMILAR(orders, [1, 1], 9)",
		"keys by score":     "FOR o IN everything SEARCH STARTS_WITH(o.text, '') SORT BM25(o) DESC LIMIT 9 RETURN o._key",
		"search of a field": "LET f = CONCAT('pin', 'secret') FOR o IN everything SEARCH o[f] == f RETURN f",
	} {
		paths = append(paths, readPath{operation: "runQuery", variant: variant, filtersRows: true, read: viaRequest("POST", "/cursor", `{"query":`+strconv.Quote(query)+"}")})
	}
	return paths
}

// expand puts the stream and the caller into a path or topic.
func expand(text string, p *matrixCaller, s derivedStream) string {
	return strings.NewReplacer("STREAM", s.name, "CALLER", p.name).Replace(text)
}

func (m *readMatrix) request(p *matrixCaller, method, path, body string, header ...string) httpExchange {
	rec := m.sendUnchecked(method, base+path, body, append(header, p.header...)...)
	return httpExchange{method, path, body, answer{rec.Code, rec.Header(), rec.Body.String()}}
}

func viaRequest(method, path, body string) readFunc {
	return func(m *readMatrix, p *matrixCaller, s derivedStream) httpExchange {
		return m.request(p, method, expand(path, p, s), body)
	}
}

// viaKeyLookup reads the caller's own document and that of somebody else.
func viaKeyLookup(path string) readFunc {
	return func(m *readMatrix, p *matrixCaller, _ derivedStream) httpExchange {
		got := m.request(p, "GET", path+"rowsecret1", "")
		got.answer.body += m.request(p, "GET", path+"a1", "").answer.body
		return got
	}
}

func viaFileLink(m *readMatrix, p *matrixCaller, _ derivedStream) httpExchange {
	got := m.request(p, "POST", "/files/bank/rowsecret1/photo/link", "")
	if got.status == http.StatusCreated {
		got.answer.body = m.sendUnchecked("GET", field(m.t, value.Lazy(got.answer.body), "url").Str(), "", "Authorization", "").Body.String()
	}
	return got
}

// viaHead and viaCount add rowCanary to a reply that reveals the existence of a hidden row.
func viaHead(path string) readFunc {
	return func(m *readMatrix, p *matrixCaller, _ derivedStream) httpExchange {
		got := m.request(p, "HEAD", path, "")
		if got.status == http.StatusOK {
			got.answer.body = rowCanary
		}
		return got
	}
}

func viaCount(path string) readFunc {
	return func(m *readMatrix, p *matrixCaller, _ derivedStream) httpExchange {
		got := m.request(p, "GET", path, "")
		if strings.Contains(got.answer.body, `"count":2`) {
			got.answer.body += rowCanary
		}
		return got
	}
}

func replyText(a httpExchange, name string) string {
	v, _ := value.Parse([]byte(a.answer.body), value.DefaultLimits)
	for part := range strings.SplitSeq(name, ".") {
		v, _ = v.Get(part)
	}
	return v.Str()
}

func viaTransaction(m *readMatrix, p *matrixCaller, _ derivedStream) httpExchange {
	begun := m.request(p, "POST", "/transaction/begin", `{"collections":{"read":["orders"]}}`)
	id := replyText(begun, "result.id")
	if id == "" {
		return begun
	}
	defer m.request(p, "DELETE", "/transaction/"+id, "")
	return m.request(p, "POST", "/cursor", allOrders+"}", transactionHeader, id)
}

// viaSecondBatch reads the second batch of a cursor, which has all orders.
func viaSecondBatch(method, path string) readFunc {
	return func(m *readMatrix, p *matrixCaller, _ derivedStream) httpExchange {
		first := m.request(p, "POST", "/cursor", `{"query":"FOR i IN 1..2 RETURN (FOR o IN orders FILTER i == 2 RETURN o)","batchSize":1,"options":{"allowRetry":true}}`)
		if id := replyText(first, "id"); id != "" {
			return m.request(p, method, strings.Replace(path, "ID", id, 1), "")
		}
		return first
	}
}

// viaFunction assigns the caller's role to the function, because a function without roles has all rights regardless of its caller.
func viaFunction(m *readMatrix, p *matrixCaller, _ derivedStream) httpExchange {
	roles := `,"roles":["` + p.name + `"]`
	if p.root {
		roles = ""
	}
	m.deploy("as-caller", `export default (event, db) => db.query('FOR o IN orders RETURN o')`, roles)
	return m.request(p, "POST", "/functions/as-caller/call", "{}")
}

// viaPipelineTable queries a table of a pipeline. Its columns contain no canary, so the hidden row is recognized by its owner.
func viaPipelineTable(m *readMatrix, p *matrixCaller, _ derivedStream) httpExchange {
	got := m.request(p, "POST", "/streamapps/query/report", `{"query":"SELECT * FROM orders"}`)
	got.answer.body = strings.ReplaceAll(got.answer.body, `"bob"`, rowCanary)
	return got
}

func viaPull(m *readMatrix, p *matrixCaller, s derivedStream) httpExchange {
	path := "/streams/" + s.name + "/subscriptions/pull-" + p.name
	m.request(p, "PUT", path, `{"after":"earliest"}`)
	return m.request(p, "POST", path+"/pull", "")
}

func viaEventStream(method, path, body, until string) readFunc {
	return func(m *readMatrix, p *matrixCaller, _ derivedStream) httpExchange {
		return httpExchange{method, path, body, m.readUntil(method, base+path, body, until, p.header)}
	}
}

// viaWebSocket reads a WebSocket until the given text arrives or the server closes it.
func viaWebSocket(path, until string) readFunc {
	return func(m *readMatrix, p *matrixCaller, s derivedStream) httpExchange {
		ctx, cancel := context.WithTimeout(m.t.Context(), matrixReadTimeout)
		defer cancel()
		got := httpExchange{path: expand(path, p, s)}
		header := http.Header{}
		for pair := range slices.Chunk(p.header, 2) {
			header.Set(pair[0], pair[1])
		}
		socket, reply, err := websocket.Dial(ctx, "ws://"+m.address+got.path, &websocket.DialOptions{HTTPHeader: header})
		if reply == nil {
			m.t.Fatalf("%s: %v", got.path, err)
		}
		if got.status = reply.StatusCode; err != nil {
			text, _ := io.ReadAll(reply.Body)
			got.answer.body = string(text)
			return got
		}
		defer func() { _ = socket.CloseNow() }()
		socket.SetReadLimit(-1)
		for err == nil && !strings.Contains(got.answer.body, until) {
			var frame []byte
			_, frame, err = socket.Read(ctx)
			payload, _ := base64.StdEncoding.DecodeString(replyText(httpExchange{answer: answer{body: string(frame)}}, "payload"))
			got.answer.body += string(frame) + string(payload)
		}
		if ctx.Err() != nil {
			m.t.Errorf("%s: %q does not come: %s", got.path, until, got.answer.body)
		}
		return got
	}
}

// viaCollectionStream reads a collection as a stream, up to a document that every reader of orders sees.
func viaCollectionStream(m *readMatrix, p *matrixCaller, s derivedStream) httpExchange {
	if p.root {
		m.sendUnchecked("PATCH", base+"/document/orders/a1", `{"text":"the last change"}`) // a location outside the region may refuse it
	}
	return viaWebSocket("/_ws/ws/v2/reader/persistent/demo/c8local._system/orders?messageId=earliest", "the last change")(m, p, s)
}

// viaMQTT connects over MQTT, and returns the first message if the subscription is granted.
func viaMQTT(filter string) readFunc {
	return func(m *readMatrix, p *matrixCaller, s derivedStream) httpExchange {
		server, err := mqtt.New(mqtt.Config{Service: m.service, Log: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry()})
		if err != nil {
			m.t.Fatal(err)
		}
		conn, other := net.Pipe()
		ended := make(chan struct{})
		go func() { defer close(ended); server.Serve(m.t.Context(), other) }()
		defer func() { _ = conn.Close(); <-ended }()
		_ = conn.SetDeadline(time.Now().Add(matrixReadTimeout))
		got, in := httpExchange{path: expand(filter, p, s)}, bufio.NewReader(conn)
		var out bytes.Buffer
		user := "apikey"
		if slices.Contains(p.header, region.Header) {
			user = "_system.eu:apikey"
		}
		connect := packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Connect}, ProtocolVersion: 4, Connect: packets.ConnectParams{ProtocolName: []byte("MQTT"), Clean: true,
			ClientIdentifier: p.name, UsernameFlag: true, Username: []byte(user), PasswordFlag: true, Password: []byte(strings.TrimPrefix(p.header[1], "apikey "))}}
		subscribe := packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Subscribe, Qos: 1}, ProtocolVersion: 4, PacketID: 1, Filters: packets.Subscriptions{{Filter: got.path}}}
		for _, encode := range []func(*bytes.Buffer) error{connect.ConnectEncode, subscribe.SubscribeEncode} {
			if err := encode(&out); err != nil {
				m.t.Fatal(err)
			}
			_, _ = out.WriteTo(conn) // a failure shows when the answer is read
			if ack := m.readPacket(in); ack[len(ack)-1] != 0 {
				got.answer.body = fmt.Sprintf("refused with %x", ack)
				return got
			}
		}
		if s.name != "" {
			m.produce(s)
		}
		got.answer.body = string(m.readPacket(in))
		return got
	}
}

// readPacket reads an MQTT packet, and returns what follows its fixed header.
func (w *world) readPacket(in *bufio.Reader) []byte {
	w.t.Helper()
	_, _ = in.ReadByte() // a failure shows in the length
	length, _, err := packets.DecodeLength(in)
	body := make([]byte, length)
	if err == nil {
		_, err = io.ReadFull(in, body)
	}
	if err != nil || length == 0 {
		w.t.Fatalf("an MQTT packet of %d bytes: %v", length, err)
	}
	return body
}

// viaWrappedExport exports the orders within a batch or a job.
func viaWrappedExport(send func(m *matrix, method, path, body string, p *matrixCaller) *httptest.ResponseRecorder) readFunc {
	return func(m *readMatrix, p *matrixCaller, _ derivedStream) httpExchange {
		rec := send(m.matrix, "GET", base+"/export/orders", "", p)
		return httpExchange{answer: answer{rec.Code, rec.Header(), rec.Body.String()}}
	}
}
