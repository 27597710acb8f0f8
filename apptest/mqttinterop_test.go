package apptest

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testprogram"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestMQTTWithPaho runs the Eclipse Paho client against two locations. The subtests share the locations, and use distinct topics and client ids.
func TestMQTTWithPaho(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := twoLocations(t)
	fra, syd := m.port, m.port+1
	createStreamAtBoth(t, fra, syd, "mqtt")
	for name, run := range map[string]func(t *testing.T, fra, syd int){
		"request and response":        pahoRequestAndResponse,
		"mosquitto_rr":                pahoAnswersMosquitto,
		"the lower QoS":               pahoLowerQoS,
		"redelivery":                  pahoRedelivery,
		"a session of shared filters": pahoSharedSession,
		"a global group":              pahoGlobalGroup,
		"subscription options":        pahoSubscriptionOptions,
		"topic aliases":               pahoTopicAliases,
		"a new stream":                pahoNewStream,
		"the expiry of a will":        pahoWillExpiry,
		"a delayed will":              pahoWillDelay,
		"a device that moves":         pahoWillAfterMove,
		"tickets":                     pahoTickets,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(t, fra, syd)
		})
	}
}

func createStreamAtBoth(t *testing.T, fra, syd int, name string) {
	t.Helper()
	must(t, at(t, fra).Stream(name).Create(t.Context(), client.StreamInfo{}))
	remote := at(t, syd).Stream(name)
	until(t, "the stream is everywhere", func() string {
		if _, err := remote.Subscriptions(t.Context()); err != nil {
			return err.Error()
		}
		return ""
	})
}

func pahoRequestAndResponse(t *testing.T, fra, syd int) {
	responder := connectPaho(t, syd, "responder").subscribe("rpc/requests", 1)
	requester := connectPaho(t, fra, "requester").subscribe("rpc/replies", 1)
	sent := &paho.PublishProperties{ResponseTopic: "rpc/replies", CorrelationData: []byte{0, 0xff, 7}, PayloadFormat: new(byte(1)), ContentType: "text/plain",
		User: paho.UserProperties{{Key: "z", Value: "1"}, {Key: "a", Value: "2"}, {Key: "z", Value: "3"}}}
	requester.send(&paho.Publish{Topic: "rpc/requests", Payload: []byte("ping"), QoS: 1, Properties: sent})
	got := responder.expect("rpc/requests", "ping").Properties
	if got.PayloadFormat == nil || *got.PayloadFormat != 1 || got.ContentType != sent.ContentType || !slices.Equal(got.User, sent.User) {
		t.Errorf("the request has the properties %+v, want %+v", got, sent)
	}
	responder.send(&paho.Publish{Topic: got.ResponseTopic, Payload: []byte("pong"), QoS: 1, Properties: &paho.PublishProperties{CorrelationData: got.CorrelationData}})
	if got := requester.expect("rpc/replies", "pong").Properties; !bytes.Equal(got.CorrelationData, sent.CorrelationData) {
		t.Errorf("the response has the correlation data %x, want %x", got.CorrelationData, sent.CorrelationData)
	}
}

func pahoAnswersMosquitto(t *testing.T, fra, syd int) {
	testprogram.Path(t, "mosquitto_pub")
	responder := connectPaho(t, syd, "clock").subscribe("clock/requests", 1)
	requester := startCommand(t, mosquittoCommand(t.Context(), fra, "mosquitto_rr", "-h", "127.0.0.1", "-q", "1", "-t", "clock/requests", "-e", "clock/replies",
		"-m", "time?", "-D", "publish", "correlation-data", "first", "-F", "%D %p"))
	got := responder.expect("clock/requests", "time?").Properties
	responder.send(&paho.Publish{Topic: got.ResponseTopic, Payload: []byte("noon"), QoS: 1, Properties: &paho.PublishProperties{CorrelationData: got.CorrelationData}})
	until(t, "mosquitto_rr prints the response", func() string {
		if text := requester.text(); !strings.Contains(text, "first noon") {
			return strconv.Quote(text)
		}
		return ""
	})
}

func pahoLowerQoS(t *testing.T, fra, syd int) {
	var subscribers []*pahoClient
	for granted := range byte(3) {
		subscribers = append(subscribers, connectPaho(t, syd, fmt.Sprint("granted", granted)).subscribe("levels", granted))
	}
	publisher := connectPaho(t, fra, "levels")
	for qos := range byte(3) {
		publisher.publish("levels", fmt.Sprint(qos), qos)
		for granted, c := range subscribers {
			if got := c.expect("levels", fmt.Sprint(qos)).QoS; got != min(qos, byte(granted)) {
				t.Errorf("a message of QoS %d reaches a subscription of QoS %d with QoS %d", qos, granted, got)
			}
		}
	}
}

func pahoRedelivery(t *testing.T, fra, _ int) {
	neverAcknowledge := func(c *paho.ClientConfig, _ *paho.Connect) { c.EnableManualAcknowledgment = true }
	c := connectPaho(t, fra, "forgetful", withSession, neverAcknowledge).subscribe("again/#", 2)
	publisher := connectPaho(t, fra, "again")
	var first []*paho.Publish
	for i, qos := range []byte{1, 2, 1} {
		publisher.publish("again/a", fmt.Sprint(i), qos)
		if first = append(first, c.expect("again/a", fmt.Sprint(i))); first[i].Duplicate() {
			t.Errorf("the first delivery of message %d has DUP", i)
		}
	}
	c.dropConnection()
	c = connectPaho(t, fra, "forgetful", withSession)
	for i, before := range first {
		if got := c.expect("again/a", fmt.Sprint(i)); got.PacketID != before.PacketID || !got.Duplicate() {
			t.Errorf("message %d comes again with the id %d and DUP %t, want %d and true", i, got.PacketID, got.Duplicate(), before.PacketID)
		}
	}
}

func pahoSharedSession(t *testing.T, fra, _ int) {
	must(t, connectPaho(t, fra, "worker", withSession).subscribe("$share/workers/chores/#", 1).Disconnect(&paho.Disconnect{}))
	c := connectPaho(t, fra, "worker", withSession)
	if !c.connack.SessionPresent {
		t.Error("the session is forgotten")
	}
	connectPaho(t, fra, "chores").publish("chores/a", "sweep", 1)
	c.expect("chores/a", "sweep")
}

func pahoGlobalGroup(t *testing.T, fra, syd int) {
	createStreamAtBoth(t, fra, syd, "jobs")
	streams := []client.Stream{at(t, fra).Stream("jobs"), at(t, syd).Stream("jobs")}
	must(t, streams[0].Subscribe(t.Context(), client.SubscriptionInfo{Name: "crew", Type: "shared", Scope: client.ScopeGlobal}, ""))
	awaitHandled := func(messages int) {
		t.Helper()
		for _, s := range streams {
			until(t, "the group has no backlog", func() string {
				stored := len(readAllMessages(t, s))
				list, err := s.Subscriptions(t.Context())
				if err != nil || stored != messages || len(list) != 1 || list[0].Backlog != 0 {
					return fmt.Sprintf("%d messages and %+v, %v", stored, list, err)
				}
				return ""
			})
		}
	}
	awaitHandled(0)
	members := []*pahoClient{connectPaho(t, fra, "crew1").subscribe("$share/crew/jobs/#", 1), connectPaho(t, syd, "crew2").subscribe("$share/crew/jobs/#", 1)}
	var want, got []string
	began := time.Now()
	for i := range 20 {
		want = append(want, fmt.Sprintf("%02d", i))
		members[i%2].publish("jobs/a", want[i], 1)
	}
	awaitHandled(len(want)) // Paho acknowledges a message after it has passed it on
	for _, c := range members {
		for len(c.messages) > 0 {
			got = append(got, string(c.next().Payload))
		}
	}
	slices.Sort(got)
	if time.Since(began) >= 2*time.Second { // a partition that stalls this long is taken over, and QoS 1 may then repeat a message
		got = slices.Compact(got)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the group gets %v, want each of %v once", got, want)
	}
}

func pahoSubscriptionOptions(t *testing.T, fra, syd int) {
	c := connectPaho(t, fra, "chatter").subscribeWith(paho.SubscribeOptions{Topic: "chat", QoS: 1, NoLocal: true, RetainAsPublished: true},
		&paho.SubscribeProperties{SubscriptionIdentifier: new(268_435_455)})
	other := connectPaho(t, syd, "listener").subscribe("chat", 1)
	c.publish("chat", "own", 1)
	other.expect("chat", "own")
	other.retain("chat", "foreign")
	got := c.expect("chat", "foreign")
	if id := got.Properties.SubscriptionIdentifier; !got.Retain || id == nil || *id != 268_435_455 {
		t.Errorf("with retain as published and an identifier the message has RETAIN %t and %+v", got.Retain, got.Properties)
	}
	if got := other.expect("chat", "foreign"); got.Retain || got.Properties.SubscriptionIdentifier != nil {
		t.Errorf("without options the message has RETAIN %t and %+v", got.Retain, got.Properties)
	}
}

func pahoTopicAliases(t *testing.T, fra, syd int) {
	subscriber := connectPaho(t, syd, "abbreviated", func(_ *paho.ClientConfig, c *paho.Connect) { c.Properties.TopicAliasMaximum = new(uint16(1)) })
	subscriber.subscribe("alias/+", 1)
	c := connectPaho(t, fra, "abbreviating")
	highest := c.connack.Properties.TopicAliasMaximum
	if highest == nil || *highest == 0 {
		t.Fatal("the location allows no topic aliases")
	}
	for i, step := range []struct{ sent, want string }{{"alias/a", "alias/a"}, {"", "alias/a"}, {"alias/b", "alias/b"}, {"", "alias/b"}} {
		c.send(&paho.Publish{Topic: step.sent, Payload: []byte(fmt.Sprint(i)), QoS: 1, Properties: &paho.PublishProperties{TopicAlias: highest}})
		subscriber.expect(step.want, fmt.Sprint(i))
	}
}

func pahoNewStream(t *testing.T, fra, syd int) {
	subscribers := []*pahoClient{connectPaho(t, fra, "alarms1").subscribe("alarms/#", 1), connectPaho(t, syd, "alarms2", withSession).subscribe("alarms/+", 1)}
	must(t, connectPaho(t, fra, "alarms3", withSession).subscribe("alarms/#", 1).Disconnect(&paho.Disconnect{}))
	createStreamAtBoth(t, fra, syd, "alarms")
	connectPaho(t, fra, "alarms").publish("alarms/cellar", "water", 1)
	for _, c := range append(subscribers, connectPaho(t, fra, "alarms3", withSession)) {
		c.expect("alarms/cellar", "water")
	}
}

func pahoWillExpiry(t *testing.T, fra, _ int) {
	const expiry = 3600
	watcher := connectPaho(t, fra, "expiry watcher").subscribe("wills/expiry", 1)
	c := newDevice(t, fra, "expiry", func(p *packets.Packet) { // Paho leaves the expiry out of a will
		c := &p.Connect
		c.WillFlag, c.WillTopic, c.WillPayload, c.WillProperties.MessageExpiryInterval = true, "wills/expiry", []byte("off"), expiry
	})
	wait(3 * time.Second) // the age of the connection must not be subtracted from the will's expiry
	ended := time.Now()
	_, err := c.conn.Write(disconnectWithWill())
	must(t, err)
	left := watcher.expect("wills/expiry", "off").Properties.MessageExpiry
	if left == nil {
		t.Fatal("the will has no expiry")
	}
	if least := expiry - uint32(time.Since(ended)/time.Second) - 1; *left < least || *left > expiry {
		t.Errorf("the will has %d seconds left, want %d to %d", *left, least, expiry)
	}
}

func pahoWillDelay(t *testing.T, fra, _ int) {
	watcher := connectPaho(t, fra, "delay watcher").subscribe("wills/delay", 1)
	for _, will := range []struct {
		payload string
		delay   uint32
	}{{"cancelled by the next connection", 3600}, {"off", 1}} {
		connectPaho(t, fra, "delay", withSession, withWill("wills/delay", will.payload, paho.WillProperties{WillDelayInterval: &will.delay})).dropConnection()
	}
	watcher.expect("wills/delay", "off")
}

// pahoWillAfterMove connects a device to another location while its old connection is still open; the old will must not be
// published. The record of the new connection replicates in the background, and the test cannot observe its arrival. If the old
// connection ended too early, the test tries again with a new device and more round trips.
func pahoWillAfterMove(t *testing.T, fra, syd int) {
	for roundTrips := 1; roundTrips <= 256; roundTrips *= 4 {
		id := fmt.Sprint("van", roundTrips)
		topic := "wills/" + id
		watcher := connectPaho(t, fra, id+" watcher").subscribe(topic, 1)
		old := connectPaho(t, fra, id, withWill(topic, "off at fra", paho.WillProperties{}))
		old.publish(topic, "on at fra", 1)
		watcher.expect(topic, "on at fra")
		moved := connectPaho(t, syd, id, withWill(topic, "off at syd", paho.WillProperties{}))
		for range roundTrips {
			moved.publish(topic, "on at syd", 1)
			watcher.expect(topic, "on at syd")
		}
		_, err := old.conn.Write(disconnectWithWill())
		must(t, err)
		<-old.Done()
		moved.publish(topic, "still on at syd", 1)
		moved.dropConnection()
		if string(watcher.next().Payload) == "still on at syd" && string(watcher.next().Payload) == "off at syd" {
			return
		}
	}
	t.Error("the will of the old connection is published although the device has moved")
}

// disconnectWithWill returns DISCONNECT with the reason 0x04 in its short form, which Paho does not send.
func disconnectWithWill() []byte { return []byte{0xe0, 1, 0x04} }

// pahoTickets signs in two devices with the same client id and with tickets (scoped tokens) for the same role. Each may use only its own topics.
func pahoTickets(t *testing.T, fra, _ int) {
	server := at(t, fra)
	_, err := server.SetRole(t.Context(), client.Role{Name: "vehicle", Topics: map[string][]string{"vehicles/@device/#": {"publish", "subscribe"}}})
	must(t, err)
	signIn := func(name string) *pahoClient {
		ticket, err := server.Ticket(t.Context(), client.TicketRequest{Roles: []string{"vehicle"}, Attributes: map[string]any{"device": name}})
		must(t, err)
		return connectPaho(t, fra, "vehicle", withSession, func(_ *paho.ClientConfig, c *paho.Connect) { c.Username, c.Password = "ticket", []byte(ticket.Token) })
	}
	truck, bus := signIn("truck").subscribe("vehicles/truck/#", 1), signIn("bus")
	const notAuthorized = 0x87
	for _, filter := range []string{"vehicles/truck/#", "vehicles/+/speed", "#", "$share/spies/vehicles/truck/#"} {
		if reply, err := bus.Subscribe(t.Context(), &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: filter}}}); reply == nil || reply.Reasons[0] != notAuthorized {
			t.Errorf("the bus subscribes to %s: %+v, %v", filter, reply, err)
		}
	}
	if reply, err := bus.Publish(t.Context(), &paho.Publish{Topic: "vehicles/truck/speed", Payload: []byte("0"), QoS: 1}); reply == nil || reply.ReasonCode != notAuthorized {
		t.Errorf("the bus publishes as the truck: %+v, %v", reply, err)
	}
	truck.publish("vehicles/truck/speed", "80", 1)
	truck.expect("vehicles/truck/speed", "80")
}
