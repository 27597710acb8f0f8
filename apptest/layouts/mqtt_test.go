package layouts

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// device is a connection of an MQTT client.
type device struct {
	*paho.Client
	ctx      context.Context
	cancel   context.CancelFunc
	messages chan *paho.Publish
}

// withDevice connects at the entrance of the step. A session with an expiry of 0 replaces the stored one, and ends with the connection.
func (u *user) withDevice(id string, expiry uint32, use func(*device) answer) answer {
	url, _ := u.entrance(u.at)
	conn, err := testnet.Dial(context.Background(), "tcp", strings.TrimPrefix(url, "http://"))
	if err != nil {
		return failure(err)
	}
	defer conn.Close()
	d := &device{messages: make(chan *paho.Publish, 1000)}
	d.ctx, d.cancel = context.WithTimeout(context.Background(), u.patience)
	defer d.cancel()
	d.Client = paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(conn), PacketTimeout: u.patience,
		OnPublishReceived: []func(paho.PublishReceived) (bool, error){func(r paho.PublishReceived) (bool, error) {
			d.messages <- r.Packet
			return true, nil
		}}})
	_, err = d.Connect(d.ctx, &paho.Connect{ClientID: id, CleanStart: expiry == 0, UsernameFlag: true, Username: u.name + ":apikey",
		PasswordFlag: true, Password: []byte(apiKey), Properties: &paho.ConnectProperties{SessionExpiryInterval: &expiry}})
	if err != nil {
		return failure(err)
	}
	defer func() { _ = d.Disconnect(&paho.Disconnect{}) }() // the answer has what matters
	return use(d)
}

// subscribe gives the refusal of a policy the form that it has over HTTP.
func (d *device) subscribe(filter string, qos byte) answer {
	reply, err := d.Subscribe(d.ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: filter, QoS: qos}}})
	switch {
	case reply != nil && reply.Reasons[0] == packets.SubackNotauthorized:
		return answer{http.StatusMisdirectedRequest, map[string]any{"errorCode": "outside-region"}}
	case err != nil:
		return failure(err)
	}
	return success(reply.Reasons[0])
}

// A persistent session subscribes, is away while messages are published, and returns for them.
func mqttArea() area {
	return area{name: "mqtt", period: 8, turns: 1, definitions: []string{placedStream("signals")}, next: func(p *program) {
		id, filter, qos := fmt.Sprint("seed", p.seed), oneOf(p, "signals/#", "+/+", "#"), byte(1+p.IntN(2))
		at := p.add("subscribe", step{scans: true, run: func(u *user) answer {
			filter := filter
			if u.isRestricted() { // a leading wildcard leaves out what the policy hides, and only a name is refused
				filter = "signals/#"
			}
			return u.withDevice(id, 3600, func(d *device) answer { return d.subscribe(filter, qos) })
		}}).at
		keys := slices.Repeat(p.sample(p.keys('m', "cd"), 2+p.IntN(3)), 3)
		p.add("publish", step{scans: true, bulk: true, auxiliary: true, run: func(u *user) answer {
			return u.withDevice("producer", 0, func(d *device) answer {
				for i, k := range keys {
					m := &paho.Publish{Topic: u.render("signals/#" + string(k)), QoS: 2, Payload: fmt.Append(nil, p.seed, " ", i)}
					if _, err := d.Publish(d.ctx, m); err != nil {
						return failure(err)
					}
				}
				return success(nil)
			})
		}})
		p.read("resume", step{scans: true, bulk: true, run: func(u *user) answer {
			return u.withDevice(id, 3600, func(d *device) answer { return d.receive(fmt.Sprint(p.seed, " "), len(keys)) })
		}}).at = at
		// A stored session would keep its members from leaving their regions.
		p.add("end the session", step{scans: true, bulk: true, auxiliary: true, run: func(u *user) answer {
			return u.withDevice(id, 0, func(*device) answer { return success(nil) })
		}}).at = at
	}}
}

// receive waits for messages whose payloads have a prefix. Its answer is their order for each topic.
func (d *device) receive(prefix string, count int) answer {
	byTopic := map[string]any{}
	for count > 0 {
		select {
		case m := <-d.messages:
			if topic := keyPrefix.ReplaceAllString(m.Topic, ""); strings.HasPrefix(string(m.Payload), prefix) {
				byTopic[topic] = append(items(byTopic[topic]), string(m.Payload), m.QoS)
				count--
			}
		case <-d.ctx.Done():
			return failure(fmt.Errorf("%d messages are missing after %v", count, byTopic))
		}
	}
	return success(byTopic)
}
