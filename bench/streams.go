package bench

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// This file benchmarks message streams and live queries (queries that push changes of their result). Each benchmark starts its own
// servers in this process, and calls them over the network or directly, where begin authenticates the call as root.

const (
	benchStream  = "events"
	messageBytes = 128
	batchSize    = 100
	streamsPath  = "/_fabric/_system/_api/streams/" + benchStream
	socketPath   = "/_ws/ws/v2/%s/persistent/demo/c8global._system/" + benchStream
)

// benchPayload is a payload that begins with i in 20 digits.
func benchPayload(i int64) []byte {
	return append(fmt.Appendf(nil, "%020d", i), "the selvedge is the self finished edge of a woven fabric, and keeps it from fraying when it is cut from the loom; so does a log."[:messageBytes-20]...)
}

func createStream(s *api.Service, name string) error {
	c, err := begin(s)
	if err == nil {
		_, err = api.StreamsOf(s).Create(context.Background(), c, api.StreamInfo{Name: name})
	}
	return err
}

// startStream starts a location with an empty stream.
func startStream(o Options) (*location, error) {
	l, err := startLocation(o)
	if err != nil {
		return nil, err
	}
	if err := createStream(l.service, benchStream); err != nil {
		return nil, errors.Join(err, l.close())
	}
	return l, nil
}

// httpClient returns a client whose pool is large enough to reuse the connections of many writers.
func httpClient() *http.Client {
	return &http.Client{Transport: &http.Transport{MaxIdleConns: 1024, MaxIdleConnsPerHost: 1024, DisableCompression: true}}
}

func doRequest(client *http.Client, method, url string, body []byte, replyBody *bytes.Buffer) error {
	request, err := http.NewRequestWithContext(context.Background(), method, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "apikey "+rootKey)
	reply, err := client.Do(request)
	if err != nil {
		return err
	}
	replyBody.Reset()
	_, err = io.Copy(replyBody, reply.Body)
	if err = errors.Join(err, reply.Body.Close()); err == nil && reply.StatusCode >= http.StatusBadRequest {
		err = fmt.Errorf("%s: status %d: %.200s", url, reply.StatusCode, replyBody)
	}
	return err
}

// publishBatches publishes over HTTP, 100 messages of 128 bytes per call, and then counts the stored messages.
func publishBatches(o Options) (r Result, err error) {
	r.Name = "publish"
	l, err := startStream(o)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, l.close()) }()
	client := httpClient()
	defer client.CloseIdleConnections()
	buffers := sync.Pool{New: func() any { return new([2]bytes.Buffer) }}
	done, err := closedLoop(o, &r, func(i int64) error {
		b := buffers.Get().(*[2]bytes.Buffer)
		defer buffers.Put(b)
		body := &b[0]
		body.Reset()
		for n := range int64(batchSize) {
			body.WriteString(map[bool]string{true: `[{"payload":"`, false: `"},{"payload":"`}[n == 0])
			body.Write(base64.StdEncoding.AppendEncode(body.AvailableBuffer(), benchPayload(i*batchSize+n)))
		}
		body.WriteString(`"}]`)
		return doRequest(client, http.MethodPost, l.node.URL()+streamsPath+"/messages", body.Bytes(), &b[1])
	})
	if err != nil {
		return r, err
	}
	r.set("messages_per_second", r.Figures["per_second"]*batchSize)
	r.set("cpu_us_per_message", r.Figures["cpu_us_per_call"]/batchSize)
	return r, l.verifyStream(&r, done*batchSize)
}

// verifyStream checks that the stream has at least as many messages as were acknowledged.
func (l *location) verifyStream(r *Result, acknowledged int64) error {
	r.note("durability", "each acknowledged message is in a log that was fsynced before; group commit")
	r.note("file_system", fileSystem(l.dir))
	n, err := l.count(benchStream)
	r.set("acknowledged", float64(acknowledged))
	r.set("counted", float64(n))
	if err == nil && n < acknowledged {
		err = fmt.Errorf("%d messages were acknowledged, but only %d are stored", acknowledged, n)
	}
	return err
}

// publishSingly publishes over WebSockets, one message per transaction. Each
// connection waits for the acknowledgement before it sends the next message.
func publishSingly(o Options) (r Result, err error) {
	r.Name = "publish-single"
	l, err := startStream(o)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, l.close()) }()
	sockets := make(chan *websocket.Conn, o.Writers)
	for range o.Writers {
		socket, err := dial(l.node.URL(), "producer", "")
		if err != nil {
			return r, err
		}
		defer func() { _ = socket.CloseNow() }()
		sockets <- socket
	}
	done, err := closedLoop(o, &r, func(i int64) error {
		socket := <-sockets
		defer func() { sockets <- socket }()
		if err := socket.Write(context.Background(), websocket.MessageText, messageFrame(i)); err != nil {
			return err
		}
		return readAck(socket)
	})
	if err != nil {
		return r, err
	}
	return r, l.verifyStream(&r, done)
}

// publishAhead measures pipelined publishing over a few WebSockets: it sends each message without waiting for the
// acknowledgement of the previous one.
func publishAhead(o Options) (r Result, err error) {
	r.Name = "publish-ahead"
	l, err := startStream(o)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, l.close()) }()
	producers := make([]*producer, 16)
	for i := range producers {
		socket, err := dial(l.node.URL(), "producer", "")
		if err != nil {
			return r, err
		}
		defer func() { _ = socket.CloseNow() }()
		producers[i] = &producer{socket: socket, pendingAcks: make(chan chan error, o.Writers)}
		defer close(producers[i].pendingAcks)
		go producers[i].readAcks()
	}
	done, err := closedLoop(o, &r, func(i int64) error { return producers[i%int64(len(producers))].send(i) })
	if err != nil {
		return r, err
	}
	return r, l.verifyStream(&r, done)
}

// producer is a WebSocket on which many callers publish. Answers come in the order of the messages.
type producer struct {
	mu          sync.Mutex
	socket      *websocket.Conn
	pendingAcks chan chan error
}

// send publishes a message, and waits until it is acknowledged.
func (p *producer) send(i int64) error {
	answer, frame := make(chan error, 1), messageFrame(i)
	p.mu.Lock()
	p.pendingAcks <- answer
	err := p.socket.Write(context.Background(), websocket.MessageText, frame)
	p.mu.Unlock()
	if err != nil {
		return err
	}
	return <-answer
}

func (p *producer) readAcks() {
	for answer := range p.pendingAcks {
		answer <- readAck(p.socket)
	}
}

// messageFrame is what a producer sends to publish a message.
func messageFrame(i int64) []byte {
	return append(base64.StdEncoding.AppendEncode([]byte(`{"payload":"`), benchPayload(i)), `"}`...)
}

// readAck reads the answer to a message.
func readAck(socket *websocket.Conn) error {
	_, answer, err := socket.Read(context.Background())
	if err == nil && !bytes.Contains(answer, []byte(`"ok"`)) {
		err = fmt.Errorf("refused: %s", answer)
	}
	return err
}

func dial(url, kind, rest string) (*websocket.Conn, error) {
	socket, reply, err := websocket.Dial(context.Background(), "ws"+strings.TrimPrefix(url, "http")+fmt.Sprintf(socketPath, kind)+rest,
		&websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {"apikey " + rootKey}}})
	if reply != nil && reply.Body != nil {
		_ = reply.Body.Close()
	}
	return socket, err
}

// publish publishes a number of messages in one transaction, in process.
func publish(s *api.Service, first int64, n int) error {
	c, err := begin(s)
	if err != nil {
		return err
	}
	list := make([]api.StreamMessage, n)
	for i := range list {
		list[i].Payload = benchPayload(first + int64(i))
	}
	_, err = api.StreamsOf(s).Publish(context.Background(), c, benchStream, list)
	return err
}

// replay repeatedly reads a whole stream over HTTP, 1,000 messages at a time.
func replay(o Options) (r Result, err error) {
	r.Name = "replay"
	l, err := startStream(o)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, l.close()) }()
	for i := 0; i < o.Documents; i += batchSize {
		if err := publish(l.service, int64(i), batchSize); err != nil {
			return r, err
		}
	}
	client := httpClient()
	defer client.CloseIdleConnections()
	var page bytes.Buffer
	read, began, cpuBefore := 0, time.Now(), cpu()
	for time.Since(began) < o.Duration {
		for after, n := api.FromEarliest, 0; n < o.Documents; {
			if err := doRequest(client, http.MethodGet, l.node.URL()+streamsPath+"/messages?limit=1000&after="+after, nil, &page); err != nil {
				return r, err
			}
			at := bytes.Index(page.Bytes(), []byte(`"next":"`))
			got := bytes.Count(page.Bytes(), []byte(`"payload":`))
			if at < 0 || got == 0 {
				return r, fmt.Errorf("the stream ends after %d of %d messages", n, o.Documents)
			}
			rest := page.Bytes()[at+len(`"next":"`):]
			after, n, read = string(rest[:bytes.IndexByte(rest, '"')]), n+got, read+got
		}
	}
	r.set("messages_per_second", float64(read)/time.Since(began).Seconds())
	r.set("cpu_us_per_message", (cpu()-cpuBefore)*1e6/float64(read))
	return r, nil
}

// subscribe measures how long messages take to reach a subscriber. One location
// publishes each at its scheduled time in its own transaction, and every
// location reads it from the stream.
func subscribe(o Options) (r Result, err error) {
	r.Name = "subscribe"
	if o.Locations > 1 {
		r.Name = "subscribe-wan"
	}
	p, err := startPlanet(o) // a cluster of o.Locations locations in this process
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, p.close()) }()
	if err := createStream(p.services[0], benchStream); err != nil {
		return r, err
	}
	total := int64(o.Rate) * int64((o.Warmup+o.Duration)/time.Second)
	planned := make([]time.Time, total+int64(o.Rate))
	latency := make([]latencies, len(p.services))
	ctx, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	var readers sync.WaitGroup
	warmupMessages := int64(o.Rate) * int64(o.Warmup/time.Second)
	for i := range p.services {
		reader, err := p.openReader(ctx, i)
		if err != nil {
			return r, err
		}
		readers.Go(func() {
			for range total {
				m, err := reader.Next(ctx)
				if err != nil {
					fail(fmt.Errorf("reading at %s: %w", p.names[i], err))
					return
				}
				n, _ := strconv.ParseInt(string(m.Payload[:20]), 10, 64)
				if n >= warmupMessages {
					latency[i].add(time.Since(planned[n]))
				}
			}
		})
	}
	cpuBefore := cpu()
	openLoop(o.Rate, (o.Warmup + o.Duration).Truncate(time.Second), func(i int64, at time.Time) {
		planned[i] = at
		if err := publish(p.services[0], i, 1); err != nil {
			fail(err)
		}
	})
	readers.Wait()
	if err := context.Cause(ctx); err != nil {
		return r, err
	}
	r.set("rate", float64(o.Rate))
	r.set("cpu_seconds", cpu()-cpuBefore)
	for i, name := range p.names {
		prefix := ""
		if i > 0 {
			prefix = name + "_"
			r.set(prefix+"over_one_way_p50_ms", latency[i].at(0.5)-p.oneWay[name])
		}
		r.set(prefix+"p50_ms", latency[i].at(0.5))
		r.set(prefix+"p99_ms", latency[i].at(0.99))
	}
	return r, nil
}

// openReader opens the stream at location i, and retries until the stream has replicated there.
func (p *planet) openReader(ctx context.Context, i int) (*api.StreamReader, error) {
	for tries := 0; ; tries++ {
		c, err := begin(p.services[i])
		if err != nil {
			return nil, err
		}
		reader, err := api.StreamsOf(p.services[i]).Read(ctx, c, benchStream, api.FromEarliest)
		if err == nil || tries > 3000 {
			return reader, err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// liveHeapBytes returns the bytes of the live heap and of goroutine stacks, after a garbage collection.
func liveHeapBytes() float64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc + m.StackInuse)
}

// idleStreams measures the memory of unused streams.
func idleStreams(o Options) (r Result, err error) {
	r.Name = "idle-streams"
	l, err := startLocation(o)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, l.close()) }()
	before, began := liveHeapBytes(), time.Now()
	work := make(chan int)
	failed := make(chan error, o.Writers)
	for range o.Writers {
		go func() {
			var first error
			for i := range work {
				if err := createStream(l.service, "events-"+strconv.Itoa(i)); err != nil && first == nil {
					first = err
				}
			}
			failed <- first
		}()
	}
	for i := range o.Documents {
		work <- i
	}
	close(work)
	for range o.Writers {
		err = errors.Join(err, <-failed)
	}
	r.set("streams", float64(o.Documents))
	r.set("ms_to_create_one", time.Since(began).Seconds()*1000/float64(o.Documents))
	after := liveHeapBytes()
	r.set("memory_mib", (after-before)/(1<<20))
	r.set("bytes_each", (after-before)/float64(o.Documents))
	return r, err
}

// liveQueries measures the processor time of writes, each of which touches one
// of 10,000 live queries, compared with the same writes without live queries.
func liveQueries(o Options) (r Result, err error) {
	r.Name = "live-queries"
	l, err := startLocation(o)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, l.close()) }()
	if err := collection(l.service, benchDocuments, true); err != nil {
		return r, err
	}
	const queries = 10_000
	write := func(op api.Op) func(i int64) error {
		return func(i int64) error {
			n := spread(i) % queries // spread scatters consecutive numbers
			text := strings.Replace(string(document(nil, i)), fmt.Sprintf("city-%03d", i%1000), fmt.Sprintf("city-%d", n), 1)
			return put(context.Background(), l.service, op, fmt.Sprintf("k%d", n), []byte(text))
		}
	}
	for i := range int64(queries) {
		if err := write(api.OpInsert)(i); err != nil {
			return r, err
		}
	}
	var without, with Result
	if _, err := closedLoop(o, &without, write(api.OpReplace)); err != nil {
		return r, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	var open sync.WaitGroup
	defer func() { cancel(); open.Wait() }()
	var updates latencies
	before := liveHeapBytes()
	for i := range queries {
		q, err := liveQuery(ctx, l.service, i)
		if err != nil {
			return r, err
		}
		open.Go(func() {
			for {
				if _, err := q.Next(ctx); err != nil {
					return
				}
				updates.add(1)
			}
		})
	}
	r.set("memory_bytes_each", (liveHeapBytes()-before)/queries)
	updates.clear()
	if _, err := closedLoop(o, &with, write(api.OpReplace)); err != nil {
		return r, err
	}
	a, b := without.Figures["cpu_us_per_call"], with.Figures["cpu_us_per_call"]
	r.set("queries", queries)
	r.set("writes_per_second", with.Figures["per_second"])
	r.set("cpu_us_per_write_without", a)
	r.set("cpu_us_per_write", b)
	r.set("cpu_us_added", b-a)
	r.set("messages", float64(updates.count()))
	return r, nil
}

// liveQuery opens a live query for one city, and waits for its first result.
func liveQuery(ctx context.Context, s *api.Service, city int) (*api.LiveQuery, error) {
	c, err := begin(s)
	if err != nil {
		return nil, err
	}
	q, err := api.OpenLiveQuery(ctx, s, c, &api.QueryRequest{Text: "FOR p IN " + benchDocuments + " FILTER p.city == @city RETURN p.name",
		Bind: value.Object(value.Member{Name: "city", Value: value.String("city-" + strconv.Itoa(city))})}, 0)
	if err != nil {
		return nil, err
	}
	_, err = q.Next(ctx)
	return q, err
}
