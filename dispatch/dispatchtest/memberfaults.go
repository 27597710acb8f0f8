package dispatchtest

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env"
)

// setMembers changes the members of the region eu.
func (d *dataset) setMembers(members ...string) error {
	_, err := call(operatorAt(d.planet, home, d.name, shop), `PATCH /regions/eu {"locations":`+jsonList(members)+`}`)
	return err
}

// writesDuringHandover writes at a member that is leaving, and at an outsider that uses it. The writes must wait, and then run once
// at the remaining member.
func writesDuringHandover(t *testing.T, d *dataset) error {
	must(t, d.setMembers(home, nearest))
	d.eu = home + " " + nearest
	d.deployInserters(t)
	d.awaitReplication(t)
	leaving, err := d.planet.Node(nearest).Fabric(d.name, "shop.eu")
	must(t, err)
	repeat := do(Insert, docs, `{"_key":"$a1"}`, `"$a1"`).keyed("once")
	must(t, d.connectTo(t, outsider).checkAll(repeat))
	d.awaitReplication(t)

	resume := d.seams.stall(replica{home, d.name, "shop.eu"})
	defer resume()
	must(t, d.connectTo(t, nearest).checkAll(do(Insert, docs, `{"_key":"$a2"}`, `"$a2"`))) // the handover waits for this write
	left := make(chan error, 1)
	go func() { left <- d.setMembers(home) }()
	d.planet.Eventually(func() error {
		if leaving.WritesRefused() == nil {
			return errors.New("the handover has not begun")
		}
		return nil
	})
	go func() {
		_ = env.Sleep(context.Background(), env.RealClock(), shortDeadline) // a write that arrives later must succeed too
		resume()
	}()
	err = concurrently([]string{outsider, nearest}, func(location string) error {
		return d.writeInEachWay(t, location, repeat)
	})
	must(t, <-left)
	d.eu = home
	d.planet.Eventually(func() error {
		if _, err := d.planet.Node(nearest).Fabric(d.name, "shop.eu"); err == nil {
			return errors.New("the former member still has the region")
		}
		return nil
	})
	return errors.Join(err, d.connectTo(t, home).checkAll(do(Count, docs, "", "32"), do(Count, news, "", "2")))
}

// deployInserters deploys a public function and an action that insert one document into the region eu.
func (d *dataset) deployInserters(t *testing.T) {
	code := d.names.Replace(`{"code":"export default (_, db) => { db.insert('$docs', {_key: 'eu:' + Math.random()}); return {status: 200, body: '{}'} }"`)
	d.administer(t, shop, "PUT /functions/insert "+code+`,"public":true}`)
	d.administer(t, shop, "PUT /functions/act "+code+`,"action":true}`)
}

// writeInEachWay adds fifteen documents and one message to the region eu with concurrent requests, and sends one more step.
func (d *dataset) writeInEachWay(t *testing.T, location string, more step) error {
	var writes []func() error
	send := func(steps ...step) {
		writes = append(writes, func() error { return d.connectTo(t, location).checkAll(steps...) })
	}
	for _, s := range append(writesOfEachKind(location), more, do(TruncateValues, pairs, "", "")) {
		send(s)
	}
	begin := do(Begin, "", `["$docs"]`, "")
	for suffix, begin := range map[string]step{"7": begin, "8": begin.regional()} {
		key := `"eu:` + location + suffix + `"`
		send(begin, do(Insert, docs, `{"_key":`+key+`}`, key), do(Commit, "", "", ""))
	}
	script := d.names.Replace(`{"collections":{"write":["$docs"]},"action":"() => require('@arangodb').db.$docs.insert({_key: 'eu:' + Math.random()})"}`)
	for _, request := range []string{
		"POST /functions/insert/call {}", "POST /functions/insert/call?region=eu {}", "POST /functions/act/call {}", "POST /functions/act/call?region=eu {}",
		"POST /transaction " + script, "POST /transaction?region=eu " + script,
	} {
		writes = append(writes, func() error {
			_, err := call(operatorAt(d.planet, location, d.name, shop), request)
			return err
		})
	}
	writes = append(writes, func() error {
		c := newHTTPClient(operatorAt(d.planet, location, d.name, shop))
		defer c.Close()
		_, err := c.send(d.planet.Ctx(), "POST", "/web/insert/x", "{}", map[string]string{"Selvedge-Region": "eu", "Selvedge-Deadline": patience.String()})
		return err
	})
	return concurrently(writes, func(write func() error) error { return write() })
}

// writesOfEachKind add six documents and one message to the region eu.
func writesOfEachKind(prefix string) []step {
	named := strings.NewReplacer("KEY", "eu:"+prefix, "LONG", strings.Repeat("x", 5000)).Replace // HTTP sends a long body as an opaque request
	const oneRow = `{"hasMore":false,"result":[1]}`
	return []step{
		do(Insert, docs, named(`{"_key":"KEY1"}`), named(`"KEY1"`)).keyed(prefix),
		do(Insert, docs, named(`{"_key":"KEY2","text":"LONG"}`), named(`"KEY2"`)),
		do(Insert, docs, named(`[{"_key":"KEY3"},{"_key":"KEY4"}]`), named(`["KEY3","KEY4"]`)),
		do(Query, "", named(`{"query":"INSERT {_key: 'KEY5'} INTO $docs RETURN 1"}`), oneRow),
		do(Query, "", named(`{"query":"INSERT {_key: 'KEY6', text: 'LONG'} INTO $docs RETURN 1"}`), oneRow).regional(),
		do(Publish, news, `[{"key":"$a1","value":1}]`, "1"),
	}
}

// transactionOrder cuts off the only member that has a transaction's message, and checks that later messages are refused until it has replicated.
func transactionOrder(t *testing.T, d *dataset) error {
	useOnly := func(member string) (undo func()) {
		return d.intercept(func(ctx context.Context, a arrival) ([]byte, error) {
			if a.Region == "eu" && a.member != member {
				return a.decline()
			}
			return a.answer(ctx)
		})
	}
	defer useOnly(nearest)()
	resume := d.seams.stall(replica{home, d.name, "shop.eu"})
	defer resume()
	c := d.connectTo(t, outsider)
	begin, commit := do(Begin, "", `["$docs","$news"]`, "").regional(), do(Commit, "", "", "")
	publish := do(Publish, news, `[{"key":"$a1","value":1}]`, "1")
	stage := publish.wanting("0") // a message gets its id at the commit
	must(t, c.checkAll(begin, stage, commit))

	useOnly(home)
	c = d.connectTo(t, outsider) // without the session token
	refused := publish.wanting("region-unreachable")
	if err := errors.Join(c.checkAll(refused), c.checkAll(begin, refused, do(Insert, docs, `{"_key":"$a1"}`, `"$a1"`), commit)); err != nil {
		return err
	}
	resume()
	d.awaitReplication(t)
	return c.checkAll(begin, stage, commit, do(Count, news, "", "2"))
}
