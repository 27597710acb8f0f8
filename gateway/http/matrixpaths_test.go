package http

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

// readPath is one way to get stored data out of a location.
type readPath struct {
	operation, variant string // the id of an operation, or "MQTT" and a verb of api.Streams
	streams            bool   // it is run for every derived stream
	partial            bool   // it shows callers their part of a collection
	read               readFunc
}

type readFunc func(m *readMatrix, p *party, s derivedStream) asked

const (
	allOrders    = `{"query":"FOR o IN orders RETURN o"`
	readPatience = 30 * time.Second
)

func readPaths() []readPath {
	live := "/live?query=" + url.QueryEscape("FOR o IN orders RETURN o")
	paths := []readPath{
		{operation: "getDocument", partial: true, read: byKey("/document/orders/")},
		{operation: "getDocument", variant: "strong", partial: true, read: byKey("/document/bank/")},
		{operation: "getVertex", partial: true, read: byKey("/graph/roads/vertex/orders/")},
		{operation: "getEdge", partial: true, read: byKey("/graph/roads/edge/links/")},
		{operation: "getValue", partial: true, read: byKey("/kv/pairs/value/")},
		{operation: "getProvenance", read: byKey("/provenance/orders/")},
		{operation: "getWhy", read: byKey("/why/orders/")},
		{operation: "headDocument", read: exists("/document/orders/rowsecret1")},
		{operation: "headValue", read: exists("/kv/pairs/value/rowsecret1")},
		{operation: "countDocuments", read: counts("/collection/orders/count")},
		{operation: "countKeyValues", read: counts("/kv/pairs/count")},
		{operation: "readDocuments", partial: true, read: sends("PUT", "/document/orders?onlyget=true", `["a1","rowsecret1"]`)},
		{operation: "listEdges", partial: true, read: sends("GET", "/edges/links?vertex=orders/b1", "")},
		{operation: "listKeysOfValues", read: sends("GET", "/kv/pairs/keys", "")},
		{operation: "getValues", partial: true, read: sends("POST", "/kv/pairs/values", `["a1","rowsecret1"]`)},
		{operation: "exportCollection", partial: true, read: sends("GET", "/export/orders", "")},
		{operation: "exportCollection", variant: "CSV", partial: true, read: sends("GET", "/export/orders?format=csv", "")},
		{operation: "exportQuery", partial: true, read: sends("POST", "/export", allOrders+"}")},
		{operation: "runQuery", variant: "series", read: sends("POST", "/cursor", `{"query":"FOR p IN points RETURN p"}`)},
		{operation: "runQuery", variant: "-retained", read: sends("POST", "/cursor", `{"query":"FOR r IN @@c RETURN r","bindVars":{"@c":"news-retained"}}`)},
		{operation: "runQuery", variant: "transaction", partial: true, read: inTransaction},
		{operation: "nextBatch", read: laterBatch("PUT", "/cursor/ID")},
		{operation: "nextBatchByPost", read: laterBatch("POST", "/cursor/ID")},
		{operation: "repeatBatch", read: laterBatch("POST", "/cursor/ID/2")},
		{operation: "nextBatchOfWorker", read: laterBatch("PUT", "/restql/fetch/ID")},
		{operation: "runWorker", partial: true, read: sends("POST", "/restql/execute/report", `{}`)},
		{operation: "runScript", partial: true, read: sends("POST", "/transaction", `{"collections":{"read":["orders"]},"action":"() => require('@arangodb').db._query('FOR o IN orders RETURN o').toArray()"}`)},
		{operation: "callFunction", read: callsFunction},
		{operation: "askStreamApp", read: asksTable},
		{operation: "getWorker", read: sends("GET", "/restql/saved", "")},
		{operation: "getDocument", variant: "a saved query", read: sends("GET", "/document/_restql/saved", "")},
		{operation: "exportCollection", variant: "saved queries", read: sends("GET", "/export/_restql", "")},
		{operation: "runQuery", variant: "saved queries", read: sends("POST", "/cursor", `{"query":"FOR w IN _restql RETURN w"}`)},
		{operation: "getDeployment", read: sends("GET", "/functions/quoted", "")},
		{operation: "getPipeline", read: sends("GET", "/pipelines/send", "")},
		{operation: "getStreamApp", read: sends("GET", "/streamapps/send", "")},
		{operation: "listWorkers", read: sends("GET", "/restql/user", "")},
		{operation: "listPipelines", read: sends("GET", "/pipelines", "")},
		{operation: "listStreamApps", read: sends("GET", "/streamapps", "")},
		{operation: "listDeployments", read: sends("GET", "/functions", "")},
		{operation: "runBatch", partial: true, read: wrapped((*matrix).batched)},
		{operation: "takeJob", partial: true, read: wrapped((*matrix).behind)},
		{operation: "followChanges", partial: true, read: follows("GET", "/changes?since=start", "", `last"`)},
		{operation: "followQuery", partial: true, read: follows("GET", live, "", "]")},
		{operation: "followLongQuery", partial: true, read: follows("POST", "/live", allOrders+"}", "]")},
		{operation: "followChangesBySocket", partial: true, read: dials("/_fabric/_system/_ws/changes?since=start", `last"`)},
		{operation: "followQueryBySocket", partial: true, read: dials("/_fabric/_system/_ws"+live, "]")},
		{operation: "readBySocket", variant: "a collection", read: changesOfOrders},
		{operation: "readMessages", streams: true, read: sends("GET", "/streams/STREAM/messages?after=earliest", "")},
		{operation: "pullMessages", streams: true, read: pulls},
		{operation: "readBySocket", streams: true, read: dials("/_ws/ws/v2/reader/persistent/demo/c8global._system/STREAM?messageId=earliest", "secret")},
		{operation: "consumeBySocket", streams: true, read: dials("/_ws/ws/v2/consumer/persistent/demo/c8global._system/STREAM/socket-CALLER?subscriptionInitialPosition=earliest", "secret")},
		{operation: "MQTT", variant: "Read", streams: true, read: subscribes("STREAM/#")},
		{operation: "MQTT", variant: "Consume", streams: true, read: subscribes("$share/CALLER/STREAM/#")},
		{operation: "MQTT", variant: "Retained", read: subscribes("news/#")},
	}
	for variant, query := range map[string]string{
		"scan": "FOR o IN orders RETURN o", "index": "FOR o IN orders FILTER o.sum == 1 RETURN o", "covering index": "FOR o IN orders FILTER o.owner > '' RETURN [o._key, o.owner]",
		"DOCUMENT": "RETURN DOCUMENT(['orders/a1', 'orders/rowsecret1'])", "traversal": "FOR v, e IN 1 ANY 'orders/b1' links RETURN e",
	} {
		paths = append(paths, readPath{operation: "runQuery", variant: variant, partial: true, read: sends("POST", "/cursor", `{"query":`+strconv.Quote(query)+"}")})
	}
	return paths
}

// expand puts the stream and the caller into a path or topic.
func expand(text string, p *party, s derivedStream) string {
	return strings.NewReplacer("STREAM", s.name, "CALLER", p.name).Replace(text)
}

func (m *readMatrix) request(p *party, method, path, body string, header ...string) asked {
	rec := m.quiet(method, base+path, body, append(header, p.header...)...)
	return asked{method, path, body, answer{rec.Code, rec.Header(), rec.Body.String()}}
}

func sends(method, path, body string) readFunc {
	return func(m *readMatrix, p *party, s derivedStream) asked {
		return m.request(p, method, expand(path, p, s), body)
	}
}

// byKey reads the caller's own document and that of somebody else.
func byKey(path string) readFunc {
	return func(m *readMatrix, p *party, _ derivedStream) asked {
		got := m.request(p, "GET", path+"rowsecret1", "")
		got.answer.body += m.request(p, "GET", path+"a1", "").answer.body
		return got
	}
}

// exists and counts put the word of hidden rows into a reply that shows that such a row exists.
func exists(path string) readFunc {
	return func(m *readMatrix, p *party, _ derivedStream) asked {
		got := m.request(p, "HEAD", path, "")
		if got.status == http.StatusOK {
			got.answer.body = inRows
		}
		return got
	}
}

func counts(path string) readFunc {
	return func(m *readMatrix, p *party, _ derivedStream) asked {
		got := m.request(p, "GET", path, "")
		if strings.Contains(got.answer.body, `"count":2`) {
			got.answer.body += inRows
		}
		return got
	}
}

func replyText(a asked, name string) string {
	v, _ := value.Parse([]byte(a.answer.body), value.DefaultLimits)
	for part := range strings.SplitSeq(name, ".") {
		v, _ = v.Get(part)
	}
	return v.Str()
}

func inTransaction(m *readMatrix, p *party, _ derivedStream) asked {
	begun := m.request(p, "POST", "/transaction/begin", `{"collections":{"read":["orders"]}}`)
	id := replyText(begun, "result.id")
	if id == "" {
		return begun
	}
	defer m.request(p, "DELETE", "/transaction/"+id, "")
	return m.request(p, "POST", "/cursor", allOrders+"}", transactionHeader, id)
}

// laterBatch reads the second batch of a cursor, which has all orders.
func laterBatch(method, path string) readFunc {
	return func(m *readMatrix, p *party, _ derivedStream) asked {
		first := m.request(p, "POST", "/cursor", `{"query":"FOR i IN 1..2 RETURN (FOR o IN orders FILTER i == 2 RETURN o)","batchSize":1,"options":{"allowRetry":true}}`)
		if id := replyText(first, "id"); id != "" {
			return m.request(p, method, strings.Replace(path, "ID", id, 1), "")
		}
		return first
	}
}

// callsFunction gives the restriction to the function: one without roles has all rights, whoever calls it.
func callsFunction(m *readMatrix, p *party, _ derivedStream) asked {
	roles := `,"roles":["` + p.name + `"]`
	if p.root {
		roles = ""
	}
	m.deploy("as-caller", `export default (event, db) => db.query('FOR o IN orders RETURN o')`, roles)
	return m.request(p, "POST", "/functions/as-caller/call", "{}")
}

// asksTable reads a table of a pipeline. Its columns show a hidden row by its owner only.
func asksTable(m *readMatrix, p *party, _ derivedStream) asked {
	got := m.request(p, "POST", "/streamapps/query/report", `{"query":"SELECT * FROM orders"}`)
	got.answer.body = strings.ReplaceAll(got.answer.body, `"bob"`, inRows)
	return got
}

func pulls(m *readMatrix, p *party, s derivedStream) asked {
	path := "/streams/" + s.name + "/subscriptions/pull-" + p.name
	m.request(p, "PUT", path, `{"after":"earliest"}`)
	return m.request(p, "POST", path+"/pull", "")
}

func follows(method, path, body, until string) readFunc {
	return func(m *readMatrix, p *party, _ derivedStream) asked {
		return asked{method, path, body, m.follow(method, base+path, body, until, p.header)}
	}
}

// dials reads a WebSocket until a text has come or the location ends it.
func dials(path, until string) readFunc {
	return func(m *readMatrix, p *party, s derivedStream) asked {
		ctx, cancel := context.WithTimeout(m.t.Context(), readPatience)
		defer cancel()
		got := asked{path: expand(path, p, s)}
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
			payload, _ := base64.StdEncoding.DecodeString(replyText(asked{answer: answer{body: string(frame)}}, "payload"))
			got.answer.body += string(frame) + string(payload)
		}
		if ctx.Err() != nil {
			m.t.Errorf("%s: %q does not come: %s", got.path, until, got.answer.body)
		}
		return got
	}
}

// changesOfOrders reads a collection as a stream, up to a document that every reader of orders sees.
func changesOfOrders(m *readMatrix, p *party, s derivedStream) asked {
	if p.root {
		m.quiet("PATCH", base+"/document/orders/a1", `{"text":"the last change"}`) // an outsider may refuse it
	}
	return dials("/_ws/ws/v2/reader/persistent/demo/c8local._system/orders?messageId=earliest", "the last change")(m, p, s)
}

// subscribes connects over MQTT, and returns the first message if the subscription is granted.
func subscribes(filter string) readFunc {
	return func(m *readMatrix, p *party, s derivedStream) asked {
		server, err := mqtt.New(mqtt.Config{Service: m.service, Log: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry()})
		if err != nil {
			m.t.Fatal(err)
		}
		conn, other := net.Pipe()
		ended := make(chan struct{})
		go func() { defer close(ended); server.Serve(m.t.Context(), other) }()
		defer func() { _ = conn.Close(); <-ended }()
		_ = conn.SetDeadline(time.Now().Add(readPatience))
		got, in := asked{path: expand(filter, p, s)}, bufio.NewReader(conn)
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
			if ack := m.packet(in); ack[len(ack)-1] != 0 {
				got.answer.body = fmt.Sprintf("refused with %x", ack)
				return got
			}
		}
		if s.name != "" {
			m.produce(s)
		}
		got.answer.body = string(m.packet(in))
		return got
	}
}

// packet reads an MQTT packet, and returns what follows its fixed header.
func (m *readMatrix) packet(in *bufio.Reader) []byte {
	m.t.Helper()
	_, _ = in.ReadByte() // a failure shows in the length
	length, _, err := packets.DecodeLength(in)
	body := make([]byte, length)
	if err == nil {
		_, err = io.ReadFull(in, body)
	}
	if err != nil || length == 0 {
		m.t.Fatalf("an MQTT packet of %d bytes: %v", length, err)
	}
	return body
}

// wrapped exports the orders within a batch or a job.
func wrapped(send func(m *matrix, method, path, body string, p *party) *httptest.ResponseRecorder) readFunc {
	return func(m *readMatrix, p *party, _ derivedStream) asked {
		rec := send(m.matrix, "GET", base+"/export/orders", "", p)
		return asked{answer: answer{rec.Code, rec.Header(), rec.Body.String()}}
	}
}
