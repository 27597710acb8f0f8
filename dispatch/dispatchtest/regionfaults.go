package dispatchtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/region"
)

const (
	outsider = "nyc"
	nearest  = "lon" // to the outsider

	// shortDeadline is for requests that cannot succeed.
	shortDeadline = 700 * time.Millisecond
)

func (d *dataset) connectTo(t *testing.T, location string) connection {
	return d.connect(t, admin, addressOf(d.planet, location, ""))
}

// repeatAfterRegionMove checks that an idempotency key does not stay bound to a member that has left.
func repeatAfterRegionMove(t *testing.T, d *dataset) error {
	c, insert := d.connectTo(t, outsider), do(Insert, docs, `{"_key":"$a1"}`, `"$a1"`).keyed("once")
	first, err := c.check(insert)
	if err != nil {
		return err
	}
	former := d.eu
	d.eu = map[string]string{home: nearest, nearest: home}[former]
	d.administer(t, shop, `PATCH /regions/eu {"locations":["`+d.eu+`"]}`)
	d.planet.Eventually(func() error {
		if _, err := d.planet.Node(former).Fabric(d.name, "shop.eu"); err == nil {
			return errors.New("the former member still has the region")
		}
		return nil
	})
	d.awaitReplication(t)
	repeat, err := c.check(insert)
	if err == nil && repeat.String() != first.String() {
		return fmt.Errorf("the repeat got %s, want %s", repeat, first)
	}
	return err
}

// silentRegion checks that a read of all regions names the one that does not answer.
func silentRegion(t *testing.T, d *dataset) error {
	defer d.intercept(func(ctx context.Context, a arrival) ([]byte, error) {
		if a.Region == "eu" {
			<-t.Context().Done()
		}
		return a.answer(ctx)
	})()
	return concurrently(spanningReads(), func(s step) error {
		result, err := d.connectTo(t, outsider).send(s.within(3 * shortDeadline))
		e, refused := errors.AsType[*errcode.Error](err)
		if !refused || !e.Undecided() || !strings.Contains(strings.ReplaceAll(e.Message, `"`, ""), "region eu") {
			return fmt.Errorf("%s: got %s and %v, want an error that names the region eu", s, result, err)
		}
		return nil
	})
}

// spanningReads read the rows of seedRows from both regions.
func spanningReads() []step {
	return []step{
		do(List, docs, `{"limit":9}`, `[{"_key":"$a1","n":1},{"_key":"$b1","n":2}]`),
		do(GetMany, docs, `["$a1","$b1"]`, `[{"_key":"$a1","n":1},{"_key":"$b1","n":2}]`),
		do(Count, docs, "", "2"),
		do(ListKeys, pairs, `{"limit":9}`, `["$a1","$b1"]`),
		do(GetValues, pairs, `["$a1","$b1"]`, `[{"_key":"$a1","value":1},{"_key":"$b1","value":2}]`),
		do(Query, "", `{"query":"FOR d IN $docs SORT d.n RETURN d.n"}`, `{"hasMore":false,"result":[1,2]}`),
	}
}

// producerOrder publishes without a session token, while the nearest member comes back and still lacks the first message.
func producerOrder(t *testing.T, d *dataset) error {
	resume := d.seams.stall(replica{nearest, d.name, "shop.eu"})
	defer resume()
	reconnect := d.intercept(func(ctx context.Context, a arrival) ([]byte, error) {
		if a.member == nearest {
			return a.decline()
		}
		return a.answer(ctx)
	})
	for _, message := range []string{"1", "2"} {
		err := d.connectTo(t, outsider).checkAll(do(Publish, news, `[{"key":"$a1","value":`+message+`}]`, "1"))
		reconnect()
		if err != nil {
			return err
		}
	}
	resume()
	d.awaitReplication(t)
	for _, member := range d.members(0) {
		reply, err := call(operatorAt(d.planet, member, d.name, shop), d.names.Replace("GET /streams/$news/messages?after=earliest&region=eu"))
		must(t, err)
		var order []string
		for _, message := range field(reply, "result").Items() {
			order = append(order, field(message, "value").String())
		}
		if !slices.Equal(order, []string{"1", "2"}) {
			return fmt.Errorf("%s has the messages %v, want [1 2]", member, order)
		}
	}
	return nil
}

// lostReplyOfMember checks that a write in doubt goes to no second member, and that the client's repeat with a key has no effect.
func lostReplyOfMember(t *testing.T, d *dataset) error {
	var loseNext atomic.Bool
	defer d.intercept(func(ctx context.Context, a arrival) ([]byte, error) {
		reply, err := a.answer(ctx)
		switch {
		case !bytes.Contains(a.Body, []byte(d.logins[admin].APIKey)) || !loseNext.Swap(false):
			return reply, err
		case d.mutated:
			return a.decline()
		}
		return nil, errors.New("the connection broke")
	})()
	c := d.connectTo(t, outsider)
	publish := do(Publish, news, `[{"key":"$a1","value":1}]`, "1")
	for _, s := range []step{
		publish,
		publish.keyed("publish"),
		do(Insert, docs, `{"_key":"$a1","n":1}`, `"$a1"`).keyed("insert"),
		do(Atomic, "", `[{"op":"insert","collection":"$docs","document":{"_key":"$a2"}}]`, `["$a2"]`).keyed("atomic"),
		do(Query, "", `{"query":"INSERT {_key: '$a3'} INTO $docs RETURN 1"}`, `{"hasMore":false,"result":[1]}`).keyed("query").regional(),
	} {
		loseNext.Store(true)
		steps := []step{s.wanting("region-unreachable in doubt")}
		if s.key != "" {
			steps = append(steps, s)
		}
		if err := c.checkAll(steps...); err != nil {
			return err
		}
	}
	d.awaitReplication(t)
	return c.checkAll(do(Count, news, "", "2"), do(Count, docs, "", "3"))
}

// policyChange forbids forwarding while a request is on its way, so only the member can refuse it.
func policyChange(t *testing.T, d *dataset) error {
	setPolicy := func(policy region.Policy) error {
		_, err := call(operatorAt(d.planet, home, d.name, shop), fmt.Sprintf(`PATCH /regions/eu {"outside":%q}`, policy))
		return err
	}
	member, c := d.connectTo(t, home), d.connectTo(t, outsider)
	must(t, member.checkAll(seedRows()...))
	defer d.intercept(func(ctx context.Context, a arrival) ([]byte, error) {
		if a.Region != "eu" {
			return a.answer(ctx)
		}
		if err := setPolicy(region.Refuse); err != nil {
			return nil, err
		}
		if d.mutated {
			a.From = a.member // no policy applies to a member
		}
		return a.answer(ctx)
	})()
	steps := []step{do(Get, docs, `"$a1"`, ""), do(Remove, docs, `"$a1"`, ""), do(Publish, news, `[{"key":"$a1","value":1}]`, "")}
	for _, s := range append(steps, spanningReads()...) {
		must(t, setPolicy(region.Forward))
		d.awaitReplication(t)
		if err := c.checkAll(s.wanting("outside-region")); err != nil {
			return err
		}
	}
	return member.checkAll(seededRowsAreUnchanged()...)
}

// laggingMember checks both directions of a session token: the parts of a write extend it, and the parts of a read wait for it.
func laggingMember(t *testing.T, d *dataset) error {
	resume := d.seams.stall(replica{nearest, d.name, "shop.eu"})
	defer resume()
	writer := d.connectTo(t, home)
	must(t, writer.checkAll(seedRows()...))
	login := d.logins[admin]
	login.Session = writer.client.Session()
	d.logins[admin] = login
	defer d.intercept(func(ctx context.Context, a arrival) ([]byte, error) {
		if a.Region == "eu" && a.member != nearest {
			return a.decline()
		}
		if d.mutated {
			a.Body = bytes.Replace(a.Body, encodeString(login.Session), encodeString(""), 1)
		}
		return a.answer(ctx)
	})()
	// The parts of the outsider travel. The lagging member runs its part itself.
	err := concurrently([]string{outsider, nearest}, func(location string) error {
		return concurrently(spanningReads(), func(s step) error {
			result, err := d.connectTo(t, location).send(s.within(3 * shortDeadline))
			if err == nil {
				return fmt.Errorf("%s at %s has not waited for the session's writes: %s", s, location, result)
			}
			if e, refused := errors.AsType[*errcode.Error](err); refused && e.Undecided() {
				return nil
			}
			return fmt.Errorf("%s at %s: %w", s, location, err)
		})
	})
	if err != nil {
		return err
	}
	resume()
	return d.connectTo(t, outsider).checkAll(spanningReads()...)
}

// encodeString returns a text as it appears within a command.
func encodeString(text string) []byte {
	encoder := command.NewEncoder(nil)
	head := len(encoder.Message())
	encoder.String(&text)
	return encoder.Message()[head:]
}

func concurrently[T any](items []T, work func(T) error) error {
	var running sync.WaitGroup
	errs := make([]error, len(items))
	for i, item := range items {
		running.Go(func() { errs[i] = work(item) })
	}
	running.Wait()
	return errors.Join(errs...)
}
