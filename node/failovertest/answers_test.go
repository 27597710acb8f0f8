package failovertest_test

import (
	"bufio"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

const answerInDoubt = `"inDoubt":true`

func TestUnconfirmedCommitIsInDoubtAndSoIsItsRepeat(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := answerNewShop(t)
		s.call(`POST /collection {"name": "seats", "strong": {"home": "collection"}}`)
		s.call(`POST /collection {"name": "notes"}`)
		s.deploy("book", "", `export default (e, db) => { db.insert('seats', {by: 'function'}) }`)
		s.call(`POST /cursor {"query": "INSERT {} INTO notes"}`, "Idempotency-Key: first")
		s.switchOn("shop")
		begin := func(headers ...string) string {
			return answerText(s.call(`POST /transaction/begin {"collections": {"write": "seats"}}`, headers...), "result", "id")
		}
		writer, reader := begin(), begin(answerStrong)
		s.call(`POST /document/seats {"by": "transaction"}`, "x-gdn-trxid: "+writer)
		pin := answerText(s.call(`POST /queue/device-1 {}`), "pin")
		requests := []string{
			`POST /document/seats {"by": "document"}`,
			`POST /document/seats [{"by": "bulk1"}, {"by": "bulk2"}]`,
			`POST /cursor {"query": "INSERT {by: 'query'} INTO seats"}`,
			`POST /functions/book/call {}`,
			`POST /queue/device-1 {"pin": "` + pin + `", "entries": [{"seq": 1, "writes": [{"op": "insert", "collection": "seats", "document": {"by": "queue"}}]}]}`,
			`PUT /transaction/` + writer,
		}
		askAll := func(check func(answerReply) bool) {
			var all sync.WaitGroup
			for i, request := range requests {
				all.Go(func() {
					if reply := s.ask(request, answerSoon, fmt.Sprint("Idempotency-Key: ", i)); !check(reply) {
						t.Errorf("%s: %v", request, reply)
					}
				})
			}
			all.Wait()
		}
		isInDoubt := func(r answerReply) bool {
			return r.isWithheld() && r.status != http.StatusServiceUnavailable && strings.Contains(r.body, answerInDoubt)
		}
		heal := s.loseDeputies("shop", true)
		askAll(func(r answerReply) bool { return isInDoubt(r) || r.status == http.StatusGatewayTimeout }) // the commit of a transaction outlasts its request
		s.want(s.ask(`GET /document/seats/none`, answerSoon, "x-gdn-trxid: "+reader), 503, "deputy-unreachable")
		s.want(s.ask(`POST /document/notes {}`, answerSoon, "Selvedge-Durability: 2"), 504, "is not undone")
		s.Pass(11 * time.Second)
		askAll(isInDoubt)
		s.want(s.ask(`GET /transaction/`+writer, answerSoon), 504, answerInDoubt)
		s.want(s.ask(`PUT /transaction/`+reader, "Selvedge-Deadline: 20s"), 503, "deputy-unreachable")
		heal()
		askAll(func(r answerReply) bool { return r.status == http.StatusOK && !r.namesDeputy() })
		s.want(s.ask(`GET /transaction/`+writer), 200, "committed")
		s.want(s.ask(`POST /document/notes {}`, "Selvedge-Durability: 3"), 200)
		if got := s.Query("fra", "shop", "FOR s IN seats SORT s.by RETURN s.by"); got != `["bulk1","bulk2","document","function","query","queue","transaction"]` {
			t.Errorf("the seats are %s", got)
		}
	})
}

func TestAcknowledgementsAndProtocolsWaitForADeputy(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := answerNewShop(t)
		s.call(`POST /collection {"name": "redis0", "strong": true}`)
		s.call(`POST /collection {"name": "redis1"}`)
		s.call(`POST /collection {"name": "codes", "isLocal": true}`)
		s.call(`POST /index?collection=codes {"type": "persistent", "fields": ["code"], "unique": true}`)
		s.call(`POST /collection {"name": "tickets", "strong": true}`)
		s.call(`POST /streams/orders?global=true`)
		s.switchOn("shop")
		s.Call(s.other, "shop", `POST /document/tickets {"_key": "far"}`)
		for name, scope := range map[string]string{"mail": "global", "bill": "global", "pack": "local"} {
			s.call(fmt.Sprintf(`PUT /streams/orders/subscriptions/%s {"scope": %q}`, name, scope))
		}
		s.call(`POST /streams/orders/messages [{"value": 1}]`)
		pull := func(name string) string {
			pulled := s.call("POST /streams/orders/subscriptions/" + name + "/pull?wait=10&lease=600")
			messages, _ := pulled.Get("result")
			return fmt.Sprintf(`"lease": %q, "ids": [%q]`, answerText(pulled, "lease"), answerText(messages.Items()[0], "id"))
		}
		acks := []string{
			`POST /streams/orders/subscriptions/mail/ack {` + pull("mail") + `}`,
			`POST /batch/atomic {"operations": [{"op": "ack", "stream": "orders", "subscription": "bill", ` + pull("bill") + `}]}`,
		}
		local := `POST /streams/orders/subscriptions/pack/ack {` + pull("pack") + `}`
		redis, device := s.dialRedis(), s.dialMQTT()
		publish := func() error {
			_, err := device.Publish(s.Ctx(), &paho.Publish{Topic: "sensors/1", QoS: 1, Payload: []byte("1")})
			return err
		}
		s.Must(publish())
		redis("SET lock 1", "+OK")

		heal := s.loseDeputies("shop", true)
		for range 2 {
			for _, ack := range acks {
				s.want(s.ask(ack, "Selvedge-Deadline: 200ms", "Idempotency-Key: ack"+ack[6:11]), 504, answerInDoubt)
			}
		}
		redis("SET lock 2", "no deputy")
		redis("EXISTS lock", "-TRYAGAIN deputy-unreachable")
		redis("SET lock 3 NX", "-TRYAGAIN deputy-unreachable")
		s.want(s.ask(`GET /document/tickets/far`, answerSoon), 503, "deputy-unreachable") // its home answers
		redis("SELECT 1", "+OK")
		redis("SET note 1", "+OK")
		redis("WAIT 1 500", ":0")
		s.Must(publish())
		device = s.dialMQTT()
		s.Must(publish())
		s.call(local)
		s.call(`POST /document/codes {"code": 1}`)
		s.want(s.ask(`POST /document/codes {"code": 1}`), 409)

		heal()
		for _, ack := range acks {
			s.call(ack, "Idempotency-Key: ack"+ack[6:11])
		}
		redis("WAIT 1 5000", ":1")
		redis("SELECT 0", "+OK")
		redis("EXISTS lock", ":1")
	})
}

// dialRedis returns a function that sends a command, and checks its reply of one line.
func (s *answerShop) dialRedis() func(command, want string) {
	conn, err := testnet.Dial(s.Context(), "tcp", s.Machine("fra").Config.HTTP.Listen)
	s.Must(err)
	s.Cleanup(func() { _ = conn.Close() })
	replies := bufio.NewReader(conn)
	send := func(command, want string) {
		s.Helper()
		words := strings.Fields(command)
		text := fmt.Sprintf("*%d\r\n", len(words))
		for _, word := range words {
			text += fmt.Sprintf("$%d\r\n%s\r\n", len(word), word)
		}
		_, err := conn.Write([]byte(text))
		s.Must(err)
		if line, err := replies.ReadString('\n'); !strings.Contains(line, want) {
			s.Errorf("%s: got %q, %v; want %q", command, line, err, want)
		}
	}
	send("AUTH shop:apikey "+testplanet.Key, "+OK")
	return send
}

func (s *answerShop) dialMQTT() *paho.Client {
	conn, err := testnet.Dial(s.Context(), "tcp", s.Machine("fra").Config.HTTP.Listen)
	s.Must(err)
	s.Cleanup(func() { _ = conn.Close() })
	device := paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(conn)})
	_, err = device.Connect(s.Ctx(), &paho.Connect{ClientID: "device", Username: "shop:apikey", UsernameFlag: true, Password: []byte(testplanet.Key), PasswordFlag: true})
	s.Must(err)
	return device
}

// answerReceiver records the paths of the requests that it gets.
type answerReceiver struct {
	mu    sync.Mutex
	paths []string
}

func (r *answerReceiver) ServeHTTP(_ http.ResponseWriter, request *http.Request) {
	r.add(request.URL.Path)
}

func (r *answerReceiver) add(path string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.paths = append(r.paths, path)
}

func (r *answerReceiver) got() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(slices.Sorted(slices.Values(r.paths)), " ")
}

func TestOutgoingRequestsWaitForADeputy(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		var receiver answerReceiver
		server := testnet.NewServer(t, &receiver)
		defer server.Close()
		s := answerNewShop(t)
		hosts := fmt.Sprintf(`"hosts": [%q], "attempts": 1,`, server.Listener.Addr())
		s.call(`POST /collection {"name": "notes"}`)
		s.call(`POST /streams/orders?global=true`)
		s.call(`POST /streams/clicks`)
		s.deploy("remind", hosts, `export default (e, db, {timers, trigger}) => {
			if (trigger.type === 'timer') db.request('`+server.URL+`/timer' + e.value); else timers.after(100, e.n) }`)
		s.deploy("charge", hosts+`"action": true, "stream": "orders",`, `export default async e => {
			if (e.value.n === 2) await new Promise(resolve => setTimeout(resolve, 500))
			await fetch('`+server.URL+`/action' + e.value.n).catch(() => {}) }`)
		s.deploy("count", `"stream": "clicks",`, `export default (e, db) => { db.insert('notes', {}) }`)
		s.call(`PUT /pipelines/mail {"text": "CREATE STREAM orders (n INT); CREATE SINK hook WITH (type = 'http', publisher.url = '` + server.URL +
			`/sink{{n}}') (n INT); INSERT INTO hook SELECT n FROM orders WHERE n != 2;"}`)
		s.switchOn("shop")
		s.call(`POST /functions/remind/call {"n": 1}`)
		s.call(`POST /streams/orders/messages [{"value": {"n": 1}}]`)
		const before = "/action1 /sink1 /timer1"
		s.Await("the first requests", func() bool { return receiver.got() == before })

		s.call(`POST /streams/orders/messages [{"value": {"n": 2}}]`)
		s.Pass(200 * time.Millisecond) // the action has begun
		heal := s.loseDeputies("shop", true)
		s.call(`POST /functions/remind/call {"n": 3}`)
		s.call(`POST /streams/orders/messages [{"value": {"n": 3}}]`)
		s.call(`POST /streams/clicks/messages [{"value": 1}]`)
		s.Pass(40 * time.Second)
		if got := receiver.got(); got != before {
			t.Errorf("without deputies the receiver has got %s", got)
		}
		if got := s.Query("fra", "shop", "RETURN LENGTH(notes)"); got != "[1]" {
			t.Errorf("the local trigger has written %s notes", got)
		}
		heal()
		s.Eventually(func() error {
			if got := receiver.got(); got != "/action1 /action2 /action3 /sink1 /sink3 /timer1 /timer3" {
				return fmt.Errorf("the receiver has got %s", got)
			}
			return nil
		})
	})
}

func TestStrongReadsInRegionsWaitForADeputy(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := answerNewShop(t)
		s.call(`POST /regions {"name": "eu", "locations": ["fra", "lon", "iad"], "outside": "forward"}`)
		s.call(`POST /collection {"name": "seats", "placement": {"by": "_key"}, "strong": {"home": "collection"}}`)
		s.Eventually(func() error {
			_, err := s.Try("fra", "shop", `POST /document/seats {"_key": "eu:1"}`)
			return err
		})
		s.Settle("shop", "shop.eu")
		s.switchOn("shop.eu")

		for i, name := range s.deputies {
			s.Delay("fra", name, time.Duration(10+30*i)*time.Millisecond)
		}
		for _, request := range []string{`PATCH /document/seats/eu:1 {"n": 1}`, `GET /document/seats/eu:1`} {
			s.Pass(time.Second)
			began := time.Now()
			s.call(request)
			t.Logf("%s takes %s at its home; the round trip to the nearer deputy takes 20ms", request, time.Since(began))
		}

		const query = `POST /cursor {"query": "FOR s IN seats RETURN s"}`
		requests := []string{`GET /document/seats/eu:1`, `PUT /document/seats?onlyget=true ["eu:1"]`, `GET /collection/seats/count`, `GET /export/seats`, query}
		heal := s.loseDeputies("shop.eu", false)
		for _, request := range requests {
			if reply := s.ask(request, answerSoon, answerStrong); !reply.isWithheld() {
				t.Errorf("%s: %v", request, reply)
			}
		}
		s.Cut("lon", "iad")
		if _, err := s.Try("syd", "shop", requests[0], answerSoon); err == nil {
			t.Error("a member without deputies has answered a forwarded read")
		}
		s.call(query)
		heal()
		for _, request := range requests {
			s.call(request, answerStrong)
		}

		s.Call("syd", "shop", requests[0])
	})
}
