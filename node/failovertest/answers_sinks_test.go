package failovertest_test

import (
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// serveMQTT is a broker that records each publication.
func (r *answerReceiver) serveMQTT(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer func() { _ = conn.Close() }()
			for packet, err := packets.ReadPacket(conn); err == nil; packet, err = packets.ReadPacket(conn) {
				switch content := packet.Content.(type) { // the next read fails if a write has
				case *packets.Connect:
					_, _ = packets.NewControlPacket(packets.CONNACK).WriteTo(conn)
				case *packets.Pingreq:
					_, _ = packets.NewControlPacket(packets.PINGRESP).WriteTo(conn)
				case *packets.Publish:
					r.add("mqtt")
					_, _ = (&packets.Puback{PacketID: content.PacketID, Properties: new(packets.Properties)}).WriteTo(conn)
				}
			}
		}()
	}
}

// startKafka starts a broker that records each request to produce, and returns its address.
func (r *answerReceiver) startKafka(t *testing.T) string {
	listen := func(_, _ string) (net.Listener, error) { return testnet.Listen(t), nil }
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "out"), kfake.ListenFn(listen))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	cluster.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.add("kafka")
		return nil, nil, false
	})
	return cluster.ListenAddrs()[0]
}

func TestSinksWaitForADeputy(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		var receiver answerReceiver
		bucket := testnet.NewServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { receiver.add("s3") }))
		defer bucket.Close()
		broker := testnet.Listen(t)
		defer func() { _ = broker.Close() }()
		go receiver.serveMQTT(broker)
		program := "@App:name('export') CREATE STREAM orders (n INT);"
		for i, options := range []string{
			"type = 'kafka', topic = 'out', durability = 'local', bootstrap.servers = '" + receiver.startKafka(t) + "'",
			"type = 'mqtt', topic = 'out', url = 'tcp://" + broker.Addr().String() + "'",
			"type = 's3', bucket.name = 'out', flush.size = '1', endpoint.url = '" + bucket.URL + "'",
		} {
			program += fmt.Sprintf(" CREATE SINK k%d WITH (%s) (n INT); INSERT INTO k%[1]d SELECT n FROM orders;", i, options)
		}
		s := answerShopAt(t, "fra", "lon", "iad")
		s.call(`POST /streams/orders?global=true`)
		s.call(`PUT /pipelines/export {"text": "` + program + `"}`)
		s.switchOn("shop")
		awaitRows := func(want string) {
			s.Eventually(func() error {
				if got := receiver.got(); got != want {
					return fmt.Errorf("the receivers have got %s", got)
				}
				return nil
			})
		}
		const before = "kafka mqtt s3"
		s.call(`POST /streams/orders/messages [{"value": {"n": 1}}]`)
		awaitRows(before)
		s.Pass(time.Second) // the positions are confirmed
		heal := s.loseDeputies("shop", true)
		s.call(`POST /streams/orders/messages [{"value": {"n": 2}}]`)
		s.Pass(25 * time.Second)
		if got := receiver.got(); got != before {
			t.Errorf("without deputies the receivers have got %s", got)
		}
		heal()
		awaitRows("kafka kafka mqtt mqtt s3 s3")
	})
}
