package http_test

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"github.com/mochi-mqtt/server/v2/packets"
	"github.com/prometheus/client_golang/prometheus"

	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/gateway/mqtt"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestRulesApplyToPublishingInRegions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t)
		w.good(202, "POST", ordersStream, `{"placement":{"by":"_key"}}`)
		ann := w.caller("ann", ownMessages)
		const own = `{"owner":"ann"}`
		for _, w.server = range []*Server{w.outsider, w.member} {
			w.converge()
			address := w.listen()
			for _, message := range []string{`{"owner":"bob"}`, `{"owner":"ann","pin":1}`, own} {
				socket, _ := w.dialStream(address, "producer", "", ann)
				_ = socket.Write(t.Context(), websocket.MessageText, []byte(`{"key":"eu:a","payload":"`+base64.StdEncoding.EncodeToString([]byte(message))+`"}`))
				if _, answer, err := socket.Read(t.Context()); err != nil || strings.Contains(string(answer), `"ok"`) != (message == own) {
					t.Errorf("the frame with %s: %s, %v", message, answer, err)
				}
				if refused := w.refusesMQTT(ann, "orders/eu:a", message); refused == (message == own) {
					t.Errorf("MQTT with %s is refused: %t", message, refused)
				}
			}
		}
		wantMessageValues(t, w.good(200, "GET", ordersStream+"/messages", "", euRegionHeader...), own+strings.Repeat(" "+own, 3))
	})
}

// refusesMQTT publishes a message with QoS 1, and reports whether the answer is "not authorized".
func (w *world) refusesMQTT(caller []string, topic, payload string) bool {
	server, err := mqtt.New(mqtt.Config{Service: w.server.Service(), Log: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry()})
	if err != nil {
		w.t.Fatal(err)
	}
	conn, other := net.Pipe()
	ended := make(chan struct{})
	go func() { defer close(ended); server.Serve(w.t.Context(), other) }()
	defer func() { _ = conn.Close(); <-ended }()
	connect := packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Connect}, ProtocolVersion: 5, Connect: packets.ConnectParams{
		ProtocolName: []byte("MQTT"), Clean: true, PasswordFlag: true, Password: []byte(strings.TrimPrefix(caller[1], "apikey "))}}
	publish := packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Publish, Qos: 1}, ProtocolVersion: 5, PacketID: 1, TopicName: topic, Payload: []byte(payload)}
	in := bufio.NewReader(conn)
	var ack []byte
	for _, encode := range []func(*bytes.Buffer) error{connect.ConnectEncode, publish.PublishEncode} {
		var out bytes.Buffer
		if err := encode(&out); err != nil {
			w.t.Fatal(err)
		}
		_, _ = out.WriteTo(conn) // a failure shows when the answer is read
		ack = w.readPacket(in)
	}
	return len(ack) > 2 && ack[2] == packets.ErrNotAuthorized.Code
}
