package layouts

import (
	"fmt"
	"net/url"

	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// click is a message that a program has published.
type click struct {
	key    key
	serial int
	status string
}

func (p *program) click(stream string, k key) string {
	p.serial++
	c := click{k, p.serial, p.status()}
	p.published[stream] = append(p.published[stream], c)
	return fmt.Sprintf(`{"key":"#%s","value":{%s,"seed":%d,"serial":%d,"status":%q}}`, k, owned(k), p.seed, c.serial, c.status)
}

// publish adds a step that sends some messages, several of them with one key.
func (p *program) publish(stream string) *step {
	keys := p.sample(p.keys('m', "cd"), 1+p.IntN(3))
	request := "POST /streams/" + stream + "/messages " + array(append(keys, keys[0]), func(k key) string { return p.click(stream, k) })
	return p.add("publish", step{request: request, auxiliary: true, run: func(u *user) answer {
		a := u.send(request)
		if !a.ok() {
			return a
		}
		distinct := map[any]bool{}
		for _, id := range items(member(a.body, "result")) {
			distinct[id] = true
		}
		return success(len(distinct))
	}})
}

func placedStream(name string) string {
	return `POST /streams/` + name + `?global=true {"placement":PLACED(_key)}`
}

func streamsArea() area {
	return area{
		name: "streams", period: 10, turns: 3,
		definitions: []string{placedStream("clicks"), `PUT /streams/clicks/subscriptions/all {"scope":"global","type":"key-shared","after":"earliest"}`},
		begin: func(p *program) {
			p.add("find the end", step{request: "GET /streams/clicks/messages?after=latest", scans: true, run: func(u *user) answer {
				a := u.send(u.current.request)
				if !a.ok() {
					return a
				}
				u.position = fmt.Sprint(member(a.body, "next"))
				return success(member(a.body, "result"))
			}})
		},
		next: func(p *program) { p.publish("clicks").at = p.seed }, // one producer, whose order is kept
		end: func(p *program) {
			limit := 3 + p.IntN(6)
			p.consume("read", func(u *user) answer {
				a := u.send(fmt.Sprintf("GET /streams/clicks/messages?limit=%d&after=%s", limit, url.QueryEscape(u.position)))
				if a.ok() {
					u.position = fmt.Sprint(member(a.body, "next"))
				}
				return a
			})
			pull := p.consume("pull", func(u *user) answer { return u.pull(limit) })
			pull.bulk, pull.at = true, 1 // a subscription takes seconds to follow its consumer to another location
		},
	}
}

func (u *user) pull(limit int) answer {
	a := u.send(fmt.Sprintf("POST /streams/clicks/subscriptions/all/pull?limit=%d&wait=1", limit))
	var ids []any
	for _, message := range items(member(a.body, "result")) {
		ids = append(ids, member(message, "id"))
	}
	if len(ids) > 0 {
		if ack := u.send(fmt.Sprintf(`POST /streams/clicks/subscriptions/all/ack {"lease":%q,"ids":%s}`, member(a.body, "lease"), encode(ids))); !ack.ok() {
			return ack
		}
	}
	return a
}

// consume adds a step that takes batches until it has as many messages as were published. Its answer is their order for each key.
func (p *program) consume(name string, batch func(*user) answer) *step {
	return p.read(name, step{scans: true, run: func(u *user) answer {
		byKey, missing := map[string]any{}, len(p.published["clicks"])
		var last answer
		err := testplanet.Poll(u.patience, func() error {
			last = batch(u)
			for _, m := range items(member(last.body, "result")) {
				if k := fmt.Sprint(member(m, "value", "name")); member(m, "value", "seed") == float64(p.seed) {
					byKey[k] = append(items(byKey[k]), member(m, "key"), member(m, "value", "serial"))
					missing--
				}
			}
			if last.ok() && missing > 0 {
				return fmt.Errorf("%d messages are missing after %v", missing, byKey)
			}
			return nil
		})
		if err != nil {
			return failure(err)
		}
		if !last.ok() {
			return last
		}
		return success(byKey)
	}})
}

// totals returns the sums of the serial numbers that a stream has got, as pairs of a group and its sum.
func (p *program) totals(stream string, group func(click) string) (pairs [][]any) {
	sums := map[string]int{}
	for _, c := range p.published[stream] {
		sums[group(c)] += c.serial
	}
	for name, sum := range sums {
		pairs = append(pairs, []any{name, sum})
	}
	return pairs
}

func clickKey(c click) string { return string(c.key) }

func triggersArea() area {
	return area{
		name: "triggers", period: 12, turns: 2, collections: []string{"tallies"},
		definitions: []string{
			placedStream("visits"),
			`POST /collection {"name":"tallies","crdt":{"sum":{"type":"counter"}},"placement":PLACED(_key)}`,
			deploy("visit", "", `(message, db) => { db.publish('visits', message.value, {key: message.key}) }`),
			deploy("tally", `"stream":"visits",`, `({key, value}, db) => {
				db.increment('tallies', {_key: key, sum: value.serial})
			}`),
		},
		next: func(p *program) {
			if p.chance(2) {
				p.publish("visits")
			} else {
				p.send("publish in a function", "POST /functions/visit/call %s", p.click("visits", oneOf(p, p.keys('m', "cd")...)))
			}
		},
		end: func(p *program) {
			p.add("effects", step{request: cursor(`FOR t IN tallies FILTER t.sum > 0 RETURN [t._key, t.sum]`), scans: true, unordered: true, oracle: constant(p.totals("visits", clickKey))})
		},
	}
}

// This pipeline keeps its rows in their regions, so it groups by what lies in one. Its rows belong in other shards than their messages.
func pipelinesArea() area {
	const text = `@App:language('2') @App:placement('one')
		CREATE STREAM readings (name STRING, customer STRING, team STRING, serial LONG);
		CREATE TABLE running (name STRING, customer STRING, team STRING, total LONG);
		INSERT INTO running SELECT name, customer, team, sum(serial) AS total FROM readings GROUP BY name;`
	return area{
		name: "pipelines", period: 12, turns: 2, scratch: []string{"running"},
		definitions: []string{
			placedStream("readings"),
			`POST /collection {"name":"running","placement":PLACED(customer)}`,
			fmt.Sprintf(`PUT /pipelines/running {"text":%q}`, text),
		},
		next: func(p *program) { p.publish("readings") },
		end: func(p *program) {
			p.add("totals by key", step{request: cursor(`FOR r IN running COLLECT name = r.name AGGREGATE total = MAX(r.total) RETURN [name, total]`),
				scans: true, unordered: true, oracle: constant(p.totals("readings", clickKey))})
		},
	}
}
