package failovertest_test

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestRecommittedMessagesAreHandledOnce(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnStart(t, nil, "iad", "ams", "syd")
		const count = `{"stream": %q, "code": "export default (event, db) => { db.insert('calls', {n: event.value.n}) }"}`
		p.do("ams", "POST /streams/orders", "POST /streams/till?global=false", `POST /collection {"name": "sales"}`, `POST /collection {"name": "calls"}`,
			`PUT /streams/orders/subscriptions/mail {"type": "shared"}`,
			"PUT /functions/global "+fmt.Sprintf(count, "orders"), "PUT /functions/local "+fmt.Sprintf(count, "till"),
			`PUT /pipelines/copy {"text": "@App:placement('everywhere') CREATE STREAM orders (n LONG); CREATE SOURCE sales WITH (type = 'database') (n LONG); `+
				`CREATE TABLE LOCAL seen (n LONG); INSERT INTO seen SELECT n FROM orders; INSERT INTO seen SELECT n FROM sales;"}`)
		p.Settle("shop")
		const seen = "FOR d IN seen SORT d.n RETURN d.n"
		heal := p.evict("ams", `POST /streams/orders/messages [{"value": {"n": 1}}, {"value": {"n": 2}}, {"value": {"n": 3}}]`,
			`POST /document/sales [{"n": 4}, {"n": 5}]`, `POST /streams/till/messages?global=false [{"value": {"n": 0}}]`)
		p.awaitRows("ams", seen, "[1,2,3,4,5]")
		reply := p.Call("ams", "shop", "POST /streams/orders/subscriptions/mail/pull?limit=10&wait=1")
		id := func(i int) string { return returnJSON(returnField(returnField(reply, "result").Items()[i], "id")) }
		p.do("ams", fmt.Sprintf(`POST /streams/orders/subscriptions/mail/ack {"lease": %s, "ids": [%s, %s]}`, returnJSON(returnField(reply, "lease")), id(0), id(2)))
		heal()
		p.awaitRows("syd", seen, "[1,2,3,4,5]")
		p.awaitReturn()
		p.do("ams", `POST /streams/orders/messages [{"value": {"n": 6}}]`, `POST /document/sales {"n": 7}`)
		for _, at := range p.locations {
			p.awaitRows(at, seen, "[1,2,3,4,5,6,7]")
		}
		p.consume("orders", "", `{"n":2} {"n":6}`)
		p.awaitRows("syd", "FOR d IN calls SORT d.n RETURN d.n", "[0,1,2,3,6]")
	})
}
