package apptest

import (
	"fmt"
	"net"
	"testing"
	"time"

	pahopackets "github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
)

// pahoClient is a connection of Eclipse Paho whose methods end the test on an error.
type pahoClient struct {
	*paho.Client
	t        *testing.T
	conn     net.Conn
	connack  *paho.Connack
	messages chan *paho.Publish
}

// pahoOption changes how Paho connects.
type pahoOption func(*paho.ClientConfig, *paho.Connect)

// withSession resumes a session, or begins one, that outlives the connection.
func withSession(_ *paho.ClientConfig, c *paho.Connect) {
	c.CleanStart, c.Properties.SessionExpiryInterval = false, new(uint32(3600))
}

func withWill(topic, payload string, properties paho.WillProperties) pahoOption {
	return func(_ *paho.ClientConfig, c *paho.Connect) {
		c.WillMessage, c.WillProperties = &paho.WillMessage{Topic: topic, Payload: []byte(payload), QoS: 1}, &properties
	}
}

func connectPaho(t *testing.T, port int, id string, options ...pahoOption) *pahoClient {
	t.Helper()
	conn, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	c := &pahoClient{t: t, conn: conn, messages: make(chan *paho.Publish, 1000)}
	config := paho.ClientConfig{Conn: pahopackets.NewThreadSafeConn(conn), PacketTimeout: patience,
		OnPublishReceived: []func(paho.PublishReceived) (bool, error){func(r paho.PublishReceived) (bool, error) {
			c.messages <- r.Packet
			return true, nil
		}}}
	hello := &paho.Connect{ClientID: id, CleanStart: true, UsernameFlag: true, Username: "apikey", PasswordFlag: true, Password: []byte(apiKey),
		Properties: &paho.ConnectProperties{RequestProblemInfo: true}}
	for _, change := range options {
		change(&config, hello)
	}
	c.Client = paho.NewClient(config)
	c.connack, err = c.Connect(t.Context(), hello)
	must(t, err)
	return c
}

func (c *pahoClient) subscribe(filter string, qos byte) *pahoClient {
	c.t.Helper()
	return c.subscribeWith(paho.SubscribeOptions{Topic: filter, QoS: qos}, nil)
}

func (c *pahoClient) subscribeWith(options paho.SubscribeOptions, properties *paho.SubscribeProperties) *pahoClient {
	c.t.Helper()
	reply, err := c.Subscribe(c.t.Context(), &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{options}, Properties: properties})
	if err != nil || reply.Reasons[0] != options.QoS {
		c.t.Fatalf("subscribing to %s gives %+v, %v", options.Topic, reply, err)
	}
	return c
}

func (c *pahoClient) publish(topic, payload string, qos byte) {
	c.t.Helper()
	c.send(&paho.Publish{Topic: topic, Payload: []byte(payload), QoS: qos})
}

func (c *pahoClient) retain(topic, payload string) {
	c.t.Helper()
	c.send(&paho.Publish{Topic: topic, Payload: []byte(payload), QoS: 1, Retain: true})
}

func (c *pahoClient) send(p *paho.Publish) {
	c.t.Helper()
	_, err := c.Publish(c.t.Context(), p)
	must(c.t, err)
}

// next waits for a message.
func (c *pahoClient) next() *paho.Publish {
	c.t.Helper()
	select {
	case p := <-c.messages:
		return p
	case <-c.Done():
		c.t.Fatalf("the connection of %s has ended", c.ClientID())
	case <-time.After(patience):
		c.t.Fatalf("%s gets no message", c.ClientID())
	}
	return nil
}

// expect checks the topic and payload of the next message.
func (c *pahoClient) expect(topic, payload string) *paho.Publish {
	c.t.Helper()
	p := c.next()
	if p.Topic != topic || string(p.Payload) != payload {
		c.t.Fatalf("%s gets %q of %s, want %q of %s", c.ClientID(), p.Payload, p.Topic, payload, topic)
	}
	return p
}

// dropConnection ends the connection without DISCONNECT.
func (c *pahoClient) dropConnection() {
	_ = c.conn.Close()
	<-c.Done()
}
